package shape

// A Relation is what a document's shape must be to a query's shape.
type Relation int

// The relations, with the numbers that FT.EXPLAIN shows. A point on a polygon's boundary intersects it, but is not within
// it. As in Redis, nothing is within a point.
const (
	Contains Relation = iota + 1
	Within
	Disjoint
	Intersects
)

// A Test relates shapes to one shape, which must be in the same coordinate system. It is not safe for concurrent use.
type Test struct {
	relation Relation
	shape    *Shape
	prepared figure
	spend    func(work int) bool
}

// A figure is a Shape in the form of a geometry library. Its methods take a figure of the same type.
type figure interface {
	// indexEdges makes later tests visit only the edges that are near the other figure.
	indexEdges()
	// encloses reports whether inner is within the figure, which is a polygon.
	encloses(inner figure, spend func(int) bool) (bool, error)
	intersects(other figure, spend func(int) bool) bool
}

// NewTest returns the Test for a relation to s. The Test reports its work to spend, in units of about 100 ns. Once that
// returns false, results are meaningless.
func NewTest(r Relation, s *Shape, spend func(work int) bool) *Test {
	t := &Test{r, s, s.figure(), spend}
	if n := s.vertices(); spend(indexWork*n) && n >= minIndexedVertices {
		t.prepared.indexEdges()
	}
	return t
}

// indexWork is the work of preparing one vertex.
const indexWork = 8

// TestBytes bounds the memory of a Test for s.
func (s *Shape) TestBytes() int {
	const perVertex, perRing = 256, 512
	return perVertex*s.vertices() + perRing*len(s.rings)
}

// Holds reports whether s has the relation.
func (t *Test) Holds(s *Shape) (bool, error) {
	switch {
	case !s.boxMeets(t.shape):
		return t.relation == Disjoint, nil
	case t.relation == Within && t.shape.isPoint(), t.relation == Contains && s.isPoint():
		return false, nil
	case !t.spend(10 + 4*s.vertices() + len(t.shape.rings)/8):
		return false, nil
	case t.relation == Within:
		return t.prepared.encloses(s.figure(), t.spend)
	case t.relation == Contains:
		return s.figure().encloses(t.prepared, t.spend)
	}
	return t.prepared.intersects(s.figure(), t.spend) == (t.relation == Intersects), nil
}

func (s *Shape) figure() figure {
	if s.spherical {
		return s.onSphere()
	}
	return &planeFigure{Shape: s}
}
