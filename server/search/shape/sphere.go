package shape

import (
	"errors"
	"iter"
	"math"

	"github.com/golang/geo/r3"
	"github.com/golang/geo/s1"
	"github.com/golang/geo/s2"
)

// touchDistance is the distance in radians up to which a point counts as on a boundary: less than a micrometer on the earth.
const touchDistance = 1e-13

type sphereFigure struct {
	shape   *Shape
	rings   [][]s2.Point // closed, or one point
	polygon *s2.Polygon  // nil for a point

	index *edgeIndex   // finds edges by their projections on a plane; nil until indexEdges
	axes  [2]r3.Vector // span that plane
}

// indexEdges projects the edges onto the tangent plane at the first vertex, and indexes the projections. Projecting
// never increases a distance, so edges that are close on the sphere are close in the index.
func (f *sphereFigure) indexEdges() {
	origin := f.rings[0][0].Vector
	f.axes = [2]r3.Vector{origin.Ortho(), origin.Cross(origin.Ortho())}
	f.index = newEdgeIndex(f.shape, func(at edgePosition) (low, high [2]float64) { return f.projectedBox(f.edgeAt(at)) })
}

func (f *sphereFigure) edgeAt(at edgePosition) (a, b s2.Point) {
	return f.rings[at.ring][at.vertex], f.rings[at.ring][at.vertex+1]
}

// projectedBox returns a box around the projections of all points that touch the edge from a to b.
func (f *sphereFigure) projectedBox(a, b s2.Point) (low, high [2]float64) {
	margin := a.Sub(b.Vector).Norm2()/4 + 2*touchDistance // the first term bounds the distance of the arc from its chord
	for i, axis := range f.axes {
		p, q := a.Dot(axis), b.Dot(axis)
		low[i], high[i] = min(p, q)-margin, max(p, q)+margin
	}
	return low, high
}

// edgesNear yields the ends of f's edges, but may omit those that do not touch the edge from a to b.
func (f *sphereFigure) edgesNear(a, b s2.Point) iter.Seq2[s2.Point, s2.Point] {
	if f.index == nil {
		return f.edges
	}
	return func(yield func(c, d s2.Point) bool) {
		low, high := f.projectedBox(a, b)
		f.index.search(low, high, func(at edgePosition) bool { return yield(f.edgeAt(at)) })
	}
}

// edges yields the ends of a polygon's edges, or an edge of length 0 for a point.
func (f *sphereFigure) edges(yield func(a, b s2.Point) bool) {
	if f.polygon == nil {
		yield(f.rings[0][0], f.rings[0][0])
		return
	}
	for _, ring := range f.rings {
		for i, b := range ring[1:] {
			if !yield(ring[i], b) {
				return
			}
		}
	}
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
	f := &sphereFigure{shape: s, rings: s.sphereRings()}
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
	return f.polygon.Intersects(o.polygon) || f.touches(o, spend)
}

// touches reports whether a vertex of one figure is on an edge of the other. f is a polygon.
func (f *sphereFigure) touches(o *sphereFigure, spend func(int) bool) bool {
	if o.index != nil { // scan the other figure, and search this one
		f, o = o, f
	}
	limit := s1.ChordAngleFromAngle(touchDistance)
	for a, b := range o.edges {
		for c, d := range f.edgesNear(a, b) {
			if !spend(1) {
				return false
			}
			if s2.IsDistanceLess(a, c, d, limit) || o.polygon != nil && s2.IsDistanceLess(c, a, b, limit) {
				return true
			}
		}
	}
	return false
}
