package geo

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The ranges of a polygon must contain every position inside it, even if the polygon is so wide
// that its center is on the other side of the globe.
func TestPolygonRangesCoverIt(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	near := func(p Point, size float64) Point {
		return Point{
			min(max(p.Longitude+size*(2*rnd.Float64()-1), -179.9), 179.9),
			min(max(p.Latitude+size*(2*rnd.Float64()-1), -85), 85),
		}
	}
	inside := 0
	check := func(vertices []Point, middle Point, size float64) {
		a := Polygon(vertices)
		ranges := a.Ranges()
		for range 50 {
			score := Score(near(middle, size))
			if _, ok := a.Distance(FromScore(score)); !ok {
				continue
			}
			if inside++; !slices.ContainsFunc(ranges, func(r Range) bool { return r.Min <= score && score < r.Max }) {
				t.Fatalf("%v: the ranges miss %v", vertices, FromScore(score))
			}
		}
	}
	check([]Point{{-179, -1}, {179, -1}, {179, 1}, {-179, 1}}, Point{}, 1)
	check([]Point{{-170, 84}, {-10, 84}, {170, 84}, {10, 85}}, Point{0, 84.5}, 1)
	for range 1000 {
		middle, size := near(Point{}, 180), []float64{0.01, 1, 30, 300}[rnd.IntN(4)]
		vertices := make([]Point, 3+rnd.IntN(4))
		for i := range vertices {
			vertices[i] = near(middle, size)
		}
		check(vertices, middle, size)
	}
	if inside < 1000 {
		t.Errorf("only %d positions were inside", inside)
	}
}
