package shape

import (
	"iter"
	"math"
	"slices"

	"github.com/peterstace/simplefeatures/geom"
)

type planeFigure struct {
	*Shape
	library *geom.Geometry // nil until geometry is called
	index   *edgeIndex     // may be nil
}

func (f *planeFigure) geometry() geom.Geometry {
	if f.library == nil {
		f.library = new(f.planar())
	}
	return *f.library
}

func (f *planeFigure) indexEdges() {
	f.index = newEdgeIndex(f.Shape, func(at edgePosition) (low, high [2]float64) { return f.edgeAt(at).box() })
}

func (s *Shape) edgeAt(at edgePosition) edge { return edge(s.rings[at.ring][2*at.vertex:]) }

// edgesIn yields the edges whose bounding boxes intersect the box from low to high. It charges the work to spend.
func (f *planeFigure) edgesIn(low, high [2]float64, spend func(int) bool) iter.Seq[edge] {
	return func(yield func(edge) bool) {
		switch {
		case f.index != nil && spend(2):
			f.index.search(low, high, func(at edgePosition) bool {
				return spend(1) && yield(f.edgeAt(at))
			})
		case f.index == nil && spend(1+f.vertices()/32):
			f.edges(func(e edge) bool { return !e.meetsBox(low, high) || yield(e) })
		}
	}
}

func (s *Shape) planar() geom.Geometry {
	if s.isPoint() {
		return firstVertex(s.rings[0])
	}
	rings := make([]geom.LineString, len(s.rings))
	for i, xy := range s.rings {
		rings[i] = geom.NewLineString(geom.NewSequence(xy, geom.DimXY))
	}
	return geom.NewPolygon(rings).AsGeometry()
}

func firstVertex(ring []float64) geom.Geometry {
	return geom.XY{X: ring[0], Y: ring[1]}.AsPoint().AsGeometry()
}

// location is where a point lies relative to a figure.
type location int

const (
	outside location = iota
	inside
	onBoundary
	nearBoundary // too close to tell
)

// locate returns where the first vertex of ring lies relative to f. It casts a ray from the vertex to the right, and
// counts the edges that the ray crosses.
func (f *planeFigure) locate(ring []float64, spend func(int) bool) location {
	x, y, crossings, uncertain := ring[0], ring[1], 0, false
	for e := range f.edgesIn([2]float64{x, y}, [2]float64{f.Max[0], y}, spend) {
		straddles, side := (e[1] > y) != (e[3] > y), e.side(x, y)
		switch {
		case min(e[0], e[2]) > x:
			if straddles {
				crossings++
			}
		case side == 0 && e.hasExactly(x, y):
			return onBoundary
		case side == 0:
			uncertain = true
		case straddles && (side > 0) == (e[3] > e[1]):
			crossings++
		}
	}
	if uncertain {
		return nearBoundary
	}
	return location(crossings % 2)
}

// covers reports whether the first vertex of a ring is in f or on its boundary.
func (f *planeFigure) covers(ring []float64, spend func(int) bool) bool {
	if ring[0] < f.Min[0] || ring[0] > f.Max[0] || ring[1] < f.Min[1] || ring[1] > f.Max[1] {
		return false
	}
	if at := f.locate(ring, spend); at != nearBoundary {
		return at != outside
	}
	return spend(f.vertices()/4) && geom.Intersects(f.geometry(), firstVertex(ring))
}

// encloses leaves only touching boundaries to the library's overlay, which is slow and needs memory for every crossing.
func (f *planeFigure) encloses(inner figure, spend func(int) bool) (bool, error) {
	o := inner.(*planeFigure)
	// The library's overlay also treats a point within rounding distance as part of the boundary.
	if o.isPoint() {
		return f.locate(o.rings[0], spend) == inside, nil
	}
	if !f.covers(o.rings[0], spend) {
		return false, nil
	}
	switch f.contact(o, spend) {
	case crossing:
		return false, nil
	case touching:
		const overlayWork = 200 // for each vertex
		if !spend(overlayWork * (f.vertices() + o.vertices())) {
			return false, nil
		}
		return geom.Within(o.geometry(), f.geometry())
	}
	return !slices.ContainsFunc(f.rings[1:], func(hole []float64) bool { return o.covers(hole, spend) }), nil
}

func (f *planeFigure) intersects(other figure, spend func(int) bool) bool {
	o := other.(*planeFigure)
	switch {
	case o.isPoint():
		return f.covers(o.rings[0], spend)
	case f.isPoint():
		return o.covers(f.rings[0], spend)
	case f.covers(o.rings[0], spend), o.covers(f.rings[0], spend):
		return true
	}
	c := f.contact(o, spend)
	return c == crossing || c == touching && spend(f.vertices()+o.vertices()) && geom.Intersects(f.geometry(), o.geometry())
}

// contact is how two boundaries meet.
type contact int

const (
	apart    contact = iota
	touching         // or too close to tell
	crossing
)

func (f *planeFigure) contact(o *planeFigure, spend func(int) bool) (closest contact) {
	if f.index != nil { // scan the other figure, and search this one
		f, o = o, f
	}
	for a := range f.edgesIn(o.Min, o.Max, spend) {
		low, high := a.box()
		for b := range o.edgesIn(low, high, spend) {
			switch p, q := a.side(b[0], b[1])*a.side(b[2], b[3]), b.side(a[0], a[1])*b.side(a[2], a[3]); {
			case p < 0 && q < 0:
				return crossing
			case p <= 0 && q <= 0:
				closest = touching
			}
		}
	}
	return closest
}

// edge holds the coordinates of two ends.
type edge [4]float64

// edges yields the edges of a polygon, or an edge of length 0 for a point.
func (s *Shape) edges(yield func(edge) bool) {
	if p := s.rings[0]; s.isPoint() {
		yield(edge{p[0], p[1], p[0], p[1]})
	}
	for _, ring := range s.rings {
		for ; len(ring) >= 4; ring = ring[2:] {
			if !yield(edge(ring)) {
				return
			}
		}
	}
}

func (e edge) box() (low, high [2]float64) {
	return [2]float64{min(e[0], e[2]), min(e[1], e[3])}, [2]float64{max(e[0], e[2]), max(e[1], e[3])}
}

// hasExactly reports whether a point in e's bounding box is certain to lie on e, regardless of rounding. That is so if
// the point is an endpoint, or if e is parallel to an axis.
func (e edge) hasExactly(x, y float64) bool {
	return e[0] == e[2] || e[1] == e[3] || x == e[0] && y == e[1] || x == e[2] && y == e[3]
}

func (e edge) meetsBox(low, high [2]float64) bool {
	return (e[0] <= high[0] || e[2] <= high[0]) && (e[0] >= low[0] || e[2] >= low[0]) &&
		(e[1] <= high[1] || e[3] <= high[1]) && (e[1] >= low[1] || e[3] >= low[1])
}

// side returns 1 or -1 for a point on either side of e's line, and 0 if rounding could decide that.
func (e edge) side(x, y float64) int {
	const tolerance = 1e-15
	left, right := float64((e[2]-e[0])*(y-e[1])), float64((e[3]-e[1])*(x-e[0]))
	switch margin := tolerance * (math.Abs(left) + math.Abs(right)); {
	case left-right > margin:
		return 1
	case right-left > margin:
		return -1
	}
	return 0
}
