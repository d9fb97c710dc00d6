package geo

import "math"

// Area is a circle or a rectangle around a position, or a polygon. Unit is the number of meters per
// unit of Radius, Width and Height.
type Area struct {
	Center        Point
	Unit          float64
	Box           bool // a rectangle rather than a circle
	Radius        float64
	Width, Height float64
	Vertices      []Point // set only by Polygon
}

// Distance returns the distance of p from the center in meters, and whether p is inside the area.
func (a *Area) Distance(p Point) (meters float64, inside bool) {
	if a.Vertices != nil {
		if !a.inPolygon(p) {
			return 0, false
		}
		return Distance(a.Center, p), true
	}
	if !a.Box {
		radius := float64(a.Radius * a.Unit)
		// Fast path: most outside points can be rejected by latitude alone.
		if north := math.Abs(radians(p.Latitude - a.Center.Latitude)); float64(north*earthRadius) > radius+float64(radius*1e-6)+1 {
			return 0, false
		}
		meters = Distance(a.Center, p)
		return meters, !(meters > radius)
	}
	across := Distance(p, Point{a.Center.Longitude, p.Latitude})
	along := Distance(p, Point{p.Longitude, a.Center.Latitude})
	if across > float64(a.Width*a.Unit)/2 || along > float64(a.Height*a.Unit)/2 {
		return 0, false
	}
	return Distance(a.Center, p), true
}

// Range is the half-open score range [Min, Max).
type Range struct{ Min, Max float64 }

// Ranges returns score ranges that cover the area, in the order in which Redis searches them.
// Source: redis/src/geohash_helper.c:geohashCalculateAreasByShapeWGS84,
// geo.c:membersOfAllNeighbors.
func (a *Area) Ranges() (ranges []Range) {
	last, searched := cell{}, 0
	for i, c := range a.cells() {
		// With large cells, two neighbors may coincide.
		if c == (cell{}) || searched > 0 && c == last {
			continue
		}
		shift := 2 * (maxStep - c.step)
		ranges = append(ranges, Range{float64(c.bits << shift), float64((c.bits + 1) << shift)})
		last, searched = c, i
	}
	return ranges
}

// Indexes into the result of cells.
const (
	center = iota
	north
	south
	east
	west
	northEast
	northWest
	southEast
	southWest
)

// cells returns the center cell and its neighbors, sized to cover the area. Neighbors that the area
// does not reach are zero.
func (a *Area) cells() (cells [9]cell) {
	long, lat := a.bounds()
	step := a.step()
	cells = neighbors(encode(a.Center, longitudes, latitudes, step))
	_, n := cells[north].area()
	_, s := cells[south].area()
	e, _ := cells[east].area()
	w, _ := cells[west].area()
	if step > 1 && (n.max < lat.max || s.min > lat.min || e.max < long.max || w.min > long.min) {
		step--
		cells = neighbors(encode(a.Center, longitudes, latitudes, step))
	}
	if a.Vertices != nil {
		var p Point
		p, step = a.polygonCover(step)
		cells = neighbors(encode(p, longitudes, latitudes, step))
	}
	if step < 2 {
		return cells
	}
	ownLong, ownLat := cells[center].area()
	drop := func(unneeded bool, which ...int) {
		for _, i := range which {
			if unneeded {
				cells[i] = cell{}
			}
		}
	}
	drop(ownLat.min < lat.min, south, southWest, southEast)
	drop(ownLat.max > lat.max, north, northEast, northWest)
	drop(ownLong.min < long.min, west, southWest, northWest)
	drop(ownLong.max > long.max, east, southEast, northEast)
	return cells
}

// bounds returns the area's bounding box.
func (a *Area) bounds() (longitude, latitude span) {
	if a.Vertices != nil {
		return a.polygonBounds()
	}
	width, height := a.Radius, a.Radius
	if a.Box {
		width, height = a.Width/2, a.Height/2
	}
	width, height = float64(width*a.Unit), float64(height*a.Unit)
	p := a.Center
	latitudeDelta := height / earthRadius / degree
	// Use the edge nearer to the pole, where a degree of longitude is shorter.
	polewardLatitude := p.Latitude + latitudeDelta
	if p.Latitude < 0 {
		polewardLatitude = p.Latitude - latitudeDelta
	}
	longitudeDelta := width / earthRadius / cos(radians(polewardLatitude)) / degree
	return span{p.Longitude - longitudeDelta, p.Longitude + longitudeDelta}, span{p.Latitude - latitudeDelta, p.Latitude + latitudeDelta}
}

// step returns the finest geohash precision that suits the area.
func (a *Area) step() uint {
	meters := a.Radius
	if a.Box {
		w, h := a.Width/2, a.Height/2
		meters = math.Sqrt(float64(w*w) + float64(h*h))
	}
	if a.Vertices != nil {
		meters = a.polygonRadius()
	}
	if meters = float64(meters * a.Unit); meters == 0 {
		return maxStep
	}
	const halfEquator = 20037726.37 // in meters, in the Mercator projection
	step := 1
	for ; meters < halfEquator; step++ {
		meters *= 2
	}
	step -= 2 // usually enough to cover the whole area
	if lat := math.Abs(a.Center.Latitude); lat > 80 {
		step -= 2
	} else if lat > 66 {
		step--
	}
	return uint(min(max(step, 1), maxStep))
}

// neighbors returns c and the eight cells around it.
func neighbors(c cell) (cells [9]cell) {
	cells[center] = c
	cells[north], cells[south] = c.move(0, 1), c.move(0, -1)
	cells[east], cells[west] = c.move(1, 0), c.move(-1, 0)
	cells[northEast], cells[northWest] = c.move(1, 1), c.move(-1, 1)
	cells[southEast], cells[southWest] = c.move(1, -1), c.move(-1, -1)
	return cells
}

// move returns the cell offset east and north by the given counts, wrapping around. A coordinate
// with offset 0 is left unchanged even if it is out of range.
func (c cell) move(longitude, latitude int32) cell {
	lat, long := deinterleave(c.bits)
	mask := uint32(1)<<c.step - 1
	if longitude != 0 {
		long = (long + uint32(longitude)) & mask
	}
	if latitude != 0 {
		lat = (lat + uint32(latitude)) & mask
	}
	return cell{interleave(lat, long), c.step}
}
