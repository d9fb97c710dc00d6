package shape

import (
	"math"
	"slices"

	"github.com/peterstace/simplefeatures/geom"
)

type planeFigure struct {
	*Shape
	geometry geom.Geometry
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

// covers reports whether the first vertex of a ring is in f or on its boundary.
func (f *planeFigure) covers(ring []float64) bool {
	return geom.Intersects(f.geometry, firstVertex(ring))
}

// encloses leaves only touching boundaries to the library's overlay, which is slow and needs memory for every crossing.
func (f *planeFigure) encloses(inner figure, spend func(int) bool) (bool, error) {
	o := inner.(*planeFigure)
	if !f.covers(o.rings[0]) {
		return false, nil
	}
	switch f.contact(o.Shape, spend) {
	case crossing:
		return false, nil
	case touching:
		const overlayWork = 200 // for each vertex
		if !spend(overlayWork * (f.vertices() + o.vertices())) {
			return false, nil
		}
		return geom.Within(o.geometry, f.geometry)
	}
	return !slices.ContainsFunc(f.rings[1:], func(hole []float64) bool { return !spend(1+o.vertices()/4) || o.covers(hole) }), nil
}

func (f *planeFigure) intersects(other figure, spend func(int) bool) bool {
	o := other.(*planeFigure)
	if f.covers(o.rings[0]) || o.covers(f.rings[0]) {
		return true
	}
	c := f.contact(o.Shape, spend)
	return c == crossing || c == touching && geom.Intersects(f.geometry, o.geometry)
}

// contact is how two boundaries meet.
type contact int

const (
	apart    contact = iota
	touching         // or too close to tell
	crossing
)

func (s *Shape) contact(o *Shape, spend func(int) bool) (closest contact) {
	work := 1 + o.vertices()/32
	for a := range s.edges {
		if !a.meetsBox(o.Min, o.Max) {
			continue
		}
		if !spend(work) {
			return crossing
		}
		low, high := [2]float64{min(a[0], a[2]), min(a[1], a[3])}, [2]float64{max(a[0], a[2]), max(a[1], a[3])}
		for b := range o.edges {
			if !b.meetsBox(low, high) {
				continue
			}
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
