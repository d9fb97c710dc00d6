package shape

import (
	"errors"
	"math"

	"github.com/golang/geo/r3"
	"github.com/golang/geo/s1"
	"github.com/golang/geo/s2"
)

// touchDistance is the distance in radians up to which a point counts as on a boundary: less than a micrometer on the earth.
const touchDistance = 1e-13

type sphereFigure struct {
	rings   [][]s2.Point // closed, or one point
	polygon *s2.Polygon  // nil for a point
}

func (s *Shape) sphereRings() [][]s2.Point {
	rings := make([][]s2.Point, len(s.rings))
	for i, xy := range s.rings {
		for ; len(xy) > 0; xy = xy[2:] {
			rings[i] = append(rings[i], s2.PointFromLatLng(s2.LatLngFromDegrees(xy[1], xy[0])))
		}
	}
	return rings
}

func (s *Shape) onSphere() *sphereFigure {
	f := &sphereFigure{rings: s.sphereRings()}
	if s.isPoint() {
		return f
	}
	loops := make([]*s2.Loop, len(f.rings))
	for i, ring := range f.rings {
		loops[i] = s2.LoopFromPoints(append([]s2.Point(nil), ring[1:]...))
		loops[i].Normalize() // the smaller side is inside
	}
	f.polygon = s2.PolygonFromLoops(loops)
	return f
}

// completeOnSphere validates s, and replaces its box by one that also contains its edges.
func (s *Shape) completeOnSphere() error {
	bound := s2.RectFromLatLng(s2.LatLngFromDegrees(s.Min[1], s.Min[0]).Normalized())
	if !s.isPoint() {
		if err := validateOnSphere(s.sphereRings()); err != nil {
			return err
		}
		bound = s.onSphere().polygon.RectBound()
	}
	const margin = 1e-6 // in degrees
	low, high := bound.Lo(), bound.Hi()
	s.Min = [2]float64{low.Lng.Degrees() - margin, low.Lat.Degrees() - margin}
	s.Max = [2]float64{high.Lng.Degrees() + margin, high.Lat.Degrees() + margin}
	if bound.Lng.IsInverted() || s.Min[0] < -180 || s.Max[0] > 180 || s.Min[1] < -90 || s.Max[1] > 90 {
		s.Min[0], s.Max[0] = -180, 180
	}
	return nil
}

// validateOnSphere checks the gnomonic projection of a polygon, which maps great circles to straight lines. Package s2 does
// not detect rings that cross.
func validateOnSphere(rings [][]s2.Point) error {
	var sum r3.Vector
	for i, p := range rings[0][1:] {
		sum = sum.Add(p.Add(rings[0][i].Vector).Mul(p.Sub(rings[0][i].Vector).Norm())) // each edge by its length
	}
	center := sum.Normalize()
	east := center.Ortho()
	north := center.Cross(east)
	var flat Shape
	for _, ring := range rings {
		var xy []float64
		for i, p := range ring {
			height := p.Dot(center)
			switch {
			case !(height > 1e-3):
				return errors.New("it does not fit in a hemisphere")
			case i > 0 && p.Sub(ring[i-1].Vector).Norm() < touchDistance:
				return errors.New("it has two spellings of one point")
			}
			xy = append(xy, p.Dot(east)/height, p.Dot(north)/height)
		}
		if isDegenerate(xy) {
			return errors.New("a ring has no area")
		}
		flat.rings = append(flat.rings, xy)
	}
	return flat.planar().Validate()
}

// isDegenerate reports whether a projected ring is a line, apart from rounding.
func isDegenerate(xy []float64) bool {
	area, length := 0.0, 0.0
	for ; len(xy) >= 4; xy = xy[2:] {
		area += xy[0]*xy[3] - xy[2]*xy[1]
		length += math.Hypot(xy[2]-xy[0], xy[3]-xy[1])
	}
	return math.Abs(area) < length*touchDistance
}

func (f *sphereFigure) encloses(inner figure, spend func(int) bool) (bool, error) {
	o := inner.(*sphereFigure)
	if o.polygon == nil {
		return f.polygon.ContainsPoint(o.rings[0][0]) && !f.touches(o, spend), nil
	}
	return f.polygon.Contains(o.polygon), nil
}

// intersects adds the boundaries, which package s2 assigns to only one of two neighbors.
func (f *sphereFigure) intersects(other figure, spend func(int) bool) bool {
	o := other.(*sphereFigure)
	if f.polygon == nil {
		f, o = o, f
	}
	switch {
	case f.polygon == nil:
		return f.rings[0][0].Distance(o.rings[0][0]) < touchDistance
	case o.polygon == nil:
		return f.polygon.ContainsPoint(o.rings[0][0]) || f.touches(o, spend)
	}
	return f.polygon.Intersects(o.polygon) || f.touches(o, spend) || o.touches(f, spend)
}

// touches reports whether a vertex of o is on an edge of f.
func (f *sphereFigure) touches(o *sphereFigure, spend func(int) bool) bool {
	limit := s1.ChordAngleFromAngle(touchDistance)
	for _, ring := range f.rings {
		for i, b := range ring[1:] {
			for _, points := range o.rings {
				if !spend(1 + len(points)/2) {
					return false
				}
				for _, p := range points {
					if s2.IsDistanceLess(p, ring[i], b, limit) {
						return true
					}
				}
			}
		}
	}
	return false
}
