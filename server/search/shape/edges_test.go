package shape

import (
	"testing"

	"github.com/peterstace/simplefeatures/geom"
)

func TestIndexChangesNoResult(t *testing.T) {
	spend, shell := func(int) bool { return true }, wavyRing(64, 20)
	for _, spherical := range []bool{false, true} {
		query, shapes := mustParse(t, spherical, shell, wavyRing(40, 5)), scatter(t, 150, spherical)
		shapes = append(shapes, query, mustParse(t, spherical, wavyRing(50, 30)), mustParse(t, spherical, wavyRing(50, 10)))
		var rounded []*Shape // points beside an edge, which the overlay would move onto it
		for i, p := range shell[1:] {
			q := shell[i]
			shapes = append(shapes,
				mustParse(t, spherical, [][2]float64{p}),
				mustParse(t, spherical, [][2]float64{{p[0] - 0.01, p[1]}}), // its ray passes through a vertex
				mustParse(t, spherical, [][2]float64{{p[0] * 2, p[1] * 2}, p, {q[0] * 2, q[1] * 2}}))
			rounded = append(rounded, mustParse(t, spherical, [][2]float64{{(p[0] + q[0]) / 2, (p[1] + q[1]) / 2}}))
		}
		for r := Contains; r <= Intersects; r++ {
			indexed, plain := NewTest(r, query, spend), &Test{r, query, query.figure(), spend}
			for i, s := range append(shapes, rounded...) {
				got, _ := indexed.Holds(s)
				want, _ := plain.Holds(s)
				switch {
				case spherical:
				case r == Within && i < len(shapes):
					want, _ = geom.Within(s.planar(), query.planar())
				case r == Intersects:
					want = geom.Intersects(s.planar(), query.planar())
				}
				if got != want {
					t.Errorf("relation %d of %.80s, spherical %v: got %v", r, s.planar().AsText(), spherical, got)
				}
			}
		}
	}
}
