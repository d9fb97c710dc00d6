package geo

import (
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
)

// Polygon returns the area enclosed by at least three valid vertices. As in Valkey, edges are
// straight lines in longitude and latitude, so they do not cross the antimeridian, and distances are
// measured from the mean of the vertices on the sphere.
func Polygon(vertices []Point) Area {
	var x, y, z float64
	for _, p := range vertices {
		long, lat := radians(p.Longitude), radians(p.Latitude)
		parallel := cos(lat)
		x += float64(parallel * cos(long))
		y += float64(parallel * sin(long))
		z += sin(lat)
	}
	center := Point{
		Longitude: libm.Atan2(y, x) / degree,
		Latitude:  libm.Atan2(z, math.Sqrt(float64(x*x)+float64(y*y))) / degree,
	}
	return Area{Center: center, Unit: 1, Vertices: vertices}
}

// inPolygon reports whether a ray from p to the east crosses an odd number of edges.
func (a *Area) inPolygon(p Point) (inside bool) {
	from := a.Vertices[len(a.Vertices)-1]
	for _, to := range a.Vertices {
		if (to.Latitude > p.Latitude) != (from.Latitude > p.Latitude) {
			offset := float64((from.Longitude-to.Longitude)*(p.Latitude-to.Latitude)) / (from.Latitude - to.Latitude)
			inside = inside != (p.Longitude < offset+to.Longitude)
		}
		from = to
	}
	return inside
}

// polygonBounds returns the polygon's bounding box.
func (a *Area) polygonBounds() (long, lat span) {
	long, lat = span{MaxLongitude, MinLongitude}, span{MaxLatitude, MinLatitude}
	for _, p := range a.Vertices {
		long = span{min(long.min, p.Longitude), max(long.max, p.Longitude)}
		lat = span{min(lat.min, p.Latitude), max(lat.max, p.Latitude)}
	}
	return long, lat
}

// polygonRadius returns the distance in meters from the center to the farthest corner of the
// bounding box.
func (a *Area) polygonRadius() (meters float64) {
	long, lat := a.polygonBounds()
	for _, corner := range [...]Point{{long.min, lat.min}, {long.min, lat.max}, {long.max, lat.min}, {long.max, lat.max}} {
		d := Distance(a.Center, corner)
		if math.IsNaN(d) { // rounding at the antipode
			d = MaxDistance
		}
		meters = max(meters, d)
	}
	return meters
}

// polygonCover returns a position and a precision, no finer than step, whose cell and neighbors
// cover the polygon. The center of a very wide polygon can lie far outside it, or off the map.
func (a *Area) polygonCover(step uint) (Point, uint) {
	const margin = 1e-9 // the upper limits belong to no cell
	p := Point{
		Longitude: min(max(a.Center.Longitude, MinLongitude), MaxLongitude-margin),
		Latitude:  min(max(a.Center.Latitude, MinLatitude), MaxLatitude-margin),
	}
	long, lat := a.polygonBounds()
	reaches := func(own, bounds span) bool {
		size := own.max - own.min
		return own.min-size <= bounds.min && bounds.max <= own.max+size
	}
	for ; step > 1; step-- {
		if ownLong, ownLat := encode(p, longitudes, latitudes, step).area(); reaches(ownLong, long) && reaches(ownLat, lat) {
			break
		}
	}
	return p, step
}
