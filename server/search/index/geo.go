package index

import (
	"fmt"
	"math"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/server/search/query"
)

// Redis's model of the earth.
const (
	earthRadius = 6372797.560856 // in meters
	maxLatitude = 85.05112878
)

const degree = math.Pi / 180

// A numberTree holds positions in bands of latitude, and within a band by longitude. A circle is
// thus covered by one or two ranges of keys in each band that it touches.
const (
	bandsPerDegree = 20
	bandWidth      = 512  // the keys of one band; more than its 360 degrees
	margin         = 1e-5 // in degrees; exceeds any rounding error
)

// A point is a position in degrees.
type point struct{ longitude, latitude float64 }

// parsePoint parses "longitude,latitude" or "longitude latitude".
func parsePoint(s string) (point, error) {
	const maxLength = 128
	if len(s) > maxLength {
		return point{}, failure("Geo string cannot be longer than 128 bytes")
	}
	comma := strings.IndexAny(s, " ,")
	longitude, okLongitude := query.ParseNumber(s[:max(comma, 0)])
	latitude, okLatitude := query.ParseNumber(strings.TrimLeft(s[comma+1:], " "))
	if !okLongitude || !okLatitude {
		return point{}, failure("Invalid geo string")
	}
	if math.Abs(longitude) > 180 || math.Abs(latitude) > maxLatitude {
		return point{}, failure(fmt.Sprintf("Invalid geo coordinates: %f, %f", longitude, latitude))
	}
	return point{longitude, latitude}, nil
}

func (p point) key() float64 { return bandKey(band(p.latitude), p.longitude) }

func band(latitude float64) int { return int((latitude + 90) * bandsPerDegree) }

func bandKey(band int, longitude float64) float64 { return float64(band*bandWidth) + longitude }

// distance returns the great-circle distance between p and q in meters.
func (p point) distance(q point) float64 {
	u, v := math.Sin((q.latitude-p.latitude)*degree/2), math.Sin((q.longitude-p.longitude)*degree/2)
	return 2 * earthRadius * math.Asin(math.Sqrt(min(u*u+math.Cos(p.latitude*degree)*math.Cos(q.latitude*degree)*v*v, 1)))
}

// A circleClause matches the documents with a position in a circle.
type circleClause struct {
	plan
	field  int
	center point
	meters float64
	weight float64
}

func (e *evaluation) compileCircle(n *query.Node) clause {
	if e.ix.fields[n.Field].NoIndex {
		return newSet(roaring.New())
	}
	c := &circleClause{field: n.Field, center: point{n.Circle.Longitude, n.Circle.Latitude}, meters: n.Circle.Meters(), weight: n.Weight}
	ranges := c.cover()
	e.spend(len(ranges))
	const maxCounted = 32 // a larger circle is estimated by its whole bands
	if len(ranges) > maxCounted {
		ranges = []query.Range{{Min: ranges[0].Min - bandWidth, Max: ranges[len(ranges)-1].Max + bandWidth}}
	}
	for _, r := range ranges {
		c.size += e.ix.fields[n.Field].numbers.count(r)
	}
	c.cost = 2 * c.size
	return c
}

// cover returns ranges of keys that contain the circle, by band.
func (c *circleClause) cover() []query.Range {
	angle := c.meters / earthRadius
	south, north := c.center.latitude-angle/degree-margin, c.center.latitude+angle/degree+margin
	longitudes := [][2]float64{{-180, 180}}
	if south > -90 && north < 90 {
		half := math.Asin(min(math.Sin(angle)/math.Cos(c.center.latitude*degree), 1))/degree + margin
		west, east := c.center.longitude-half, c.center.longitude+half
		longitudes = [][2]float64{{max(west, -180), min(east, 180)}}
		if west < -180 {
			longitudes = append(longitudes, [2]float64{west + 360, 180})
		}
		if east > 180 {
			longitudes = append(longitudes, [2]float64{-180, east - 360})
		}
	}
	var ranges []query.Range
	for b := band(max(south, -90)); b <= band(min(north, 90)); b++ {
		for _, l := range longitudes {
			ranges = append(ranges, query.Range{Min: bandKey(b, l[0]), Max: bandKey(b, l[1])})
		}
	}
	return ranges
}

func (c *circleClause) collect(e *evaluation) *roaring.Bitmap {
	var ids []uint32
	for _, r := range c.cover() {
		if e.spend(1) {
			ids = e.ix.fields[c.field].numbers.appendDocs(ids, r, e)
		}
	}
	return e.keep(e.bitmapOf(ids), c)
}

func (c *circleClause) visit(e *evaluation, d *document) (float64, bool) {
	e.spend(1)
	for rest := d.numbersOf(c.field); len(rest) > 0 && e.spend(1); rest = rest[2:] {
		if c.center.distance(point{rest[0].value, rest[1].value}) <= c.meters {
			return c.weight * e.scoring.filter(), true
		}
	}
	return 0, false
}
