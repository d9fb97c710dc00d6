// Package geo implements Redis's geohash, which encodes a position as a 52-bit sorted set score. It
// also computes distances and the score ranges that cover an area. Results are identical on every
// CPU. The package knows nothing about sorted sets or commands.
package geo

import "math"

// The range of valid positions, in degrees. The Mercator projection does not reach the
// poles.
const (
	MinLongitude, MaxLongitude = -180.0, 180.0
	MinLatitude, MaxLatitude   = -85.05112878, 85.05112878
)

// Point is a position in degrees.
type Point struct{ Longitude, Latitude float64 }

// Valid reports whether p can be encoded.
func (p Point) Valid() bool {
	return p.Longitude >= MinLongitude && p.Longitude <= MaxLongitude && p.Latitude >= MinLatitude && p.Latitude <= MaxLatitude
}

// maxStep is the number of bits per coordinate in a score.
const maxStep = 26

// cell is a geohash rectangle: step bits each of latitude and longitude, interleaved with latitude
// in the lowest bit. The zero value means no cell.
type cell struct {
	bits uint64
	step uint
}

// span is the range of one coordinate.
type span struct{ min, max float64 }

var (
	longitudes = span{MinLongitude, MaxLongitude}
	latitudes  = span{MinLatitude, MaxLatitude}
)

// encode returns the cell that contains p at the given precision.
func encode(p Point, longitudes, latitudes span, step uint) cell {
	return cell{interleave(latitudes.index(p.Latitude, step), longitudes.index(p.Longitude, step)), step}
}

// index divides s into 2^step intervals and returns the interval that contains x. As in Redis,
// s.max falls just past the last interval.
func (s span) index(x float64, step uint) uint32 {
	return uint32((x - s.min) / (s.max - s.min) * float64(uint64(1)<<step))
}

// at returns the start of an interval.
func (s span) at(index uint32, step uint) float64 {
	part := float64(index) / float64(uint64(1)<<step)
	return s.min + float64(part*(s.max-s.min))
}

// area returns the coordinates that a cell covers.
func (c cell) area() (longitude, latitude span) {
	lat, long := deinterleave(c.bits)
	return span{longitudes.at(long, c.step), longitudes.at(long+1, c.step)}, span{latitudes.at(lat, c.step), latitudes.at(lat+1, c.step)}
}

// Score returns the score of a valid position.
func Score(p Point) float64 { return float64(encode(p, longitudes, latitudes, maxStep).bits) }

// FromScore returns the center of the cell that score encodes. As in Redis, every score is
// accepted.
func FromScore(score float64) Point {
	long, lat := cell{toUint64(score), maxStep}.area()
	return Point{
		Longitude: min(max((long.min+long.max)/2, MinLongitude), MaxLongitude),
		Latitude:  min(max((lat.min+lat.max)/2, MinLatitude), MaxLatitude),
	}
}

// toUint64 converts f as Redis does on common CPUs, where negative values wrap around. C leaves
// that case undefined.
func toUint64(f float64) uint64 {
	const two63 = 1 << 63
	switch {
	case f >= two63*2:
		return 0
	case f >= two63:
		return uint64(f-two63) + two63
	case f < -two63:
		return two63
	}
	return uint64(int64(f))
}

// Hash returns the 11-character standard geohash of a score. Unlike scores, standard geohashes
// cover latitudes up to the poles.
func Hash(score float64) string {
	const alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"
	bits := encode(FromScore(score), longitudes, span{-90, 90}, maxStep).bits
	var text [11]byte
	for i := range text {
		text[i] = alphabet[0]
		if i < 10 { // 52 bits fill only 10 characters
			text[i] = alphabet[bits>>(52-5*(i+1))&31]
		}
	}
	return string(text[:])
}

// interleave puts the bits of x in the even positions and the bits of y in the odd positions.
func interleave(x, y uint32) uint64 { return spread(x) | spread(y)<<1 }

// deinterleave is the inverse of interleave.
func deinterleave(bits uint64) (x, y uint32) { return compact(bits), compact(bits >> 1) }

var spreadMasks = [...]uint64{0x5555555555555555, 0x3333333333333333, 0x0f0f0f0f0f0f0f0f, 0x00ff00ff00ff00ff, 0x0000ffff0000ffff}

// spread inserts a zero bit above each bit of v.
func spread(v uint32) uint64 {
	x := uint64(v)
	for i := len(spreadMasks) - 1; i >= 0; i-- {
		x = (x | x<<(1<<i)) & spreadMasks[i]
	}
	return x
}

// compact is the inverse of spread.
func compact(x uint64) uint32 {
	x &= spreadMasks[0]
	for i := 1; i < len(spreadMasks); i++ {
		x = (x | x>>(1<<(i-1))) & spreadMasks[i]
	}
	return uint32(x | x>>16)
}

// earthRadius is the quadratic mean radius of WGS-84, in meters.
const earthRadius = 6372797.560856

// MaxDistance is the distance between antipodal points, in meters. For some antipodal points,
// rounding makes Distance return NaN, as in Redis.
const MaxDistance = earthRadius * math.Pi

const degree = math.Pi / 180

func radians(degrees float64) float64 { return float64(degrees * degree) }

// Distance returns the great-circle distance between a and b in meters.
func Distance(a, b Point) float64 {
	lat1, lat2 := radians(a.Latitude), radians(b.Latitude)
	u := sin((lat2 - lat1) / 2)
	v := sin((radians(b.Longitude) - radians(a.Longitude)) / 2)
	// The haversine formula, rounded after each step.
	cosines := float64(float64(float64(cos(lat1)*cos(lat2))*v) * v)
	h := float64(u*u) + cosines
	return float64(2 * earthRadius * asin(math.Sqrt(h)))
}
