package shape

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/peterstace/simplefeatures/geom"
)

// relations returns the initials of the relations that a has to b.
func relations(t *testing.T, a, b *Shape) (initials string) {
	for r := Contains; r <= Intersects; r++ {
		holds, err := NewTest(r, b, func(int) bool { return true }).Holds(a)
		if err != nil {
			t.Fatal(err)
		}
		if holds {
			initials += "CWDI"[r-1 : r]
		}
	}
	return initials
}

func TestRelations(t *testing.T) {
	const (
		square = "POLYGON((0 0, 0 10, 10 10, 10 0, 0 0))"
		frame  = "POLYGON((0 0, 10 0, 10 10, 0 10), (4 4, 6 4, 6 6, 4 6, 4 4))"
		arch   = "POLYGON((-60 50, 60 50, 60 60, -60 60, -60 50))"
		date   = "POLYGON((170 -10, -170 -10, -170 10, 170 10, 170 -10))"
	)
	for _, tt := range []struct{ a, b, flat, spherical string }{
		{"POINT(5 5)", square, "WI", "WI"},
		{"POINT(0 5)", square, "I", "I"},
		{"POINT(10 10)", square, "I", "I"},
		{"POINT(11 5)", square, "D", "D"},
		{"POINT(5 5)", frame, "D", "D"},
		{"POINT(5 5)", "POINT(5 5)", "I", "I"},
		{square, "POINT(5 5)", "CI", "CI"},
		{square, square, "CWI", "CWI"},
		{frame, square, "WI", "WI"},
		{"POLYGON((1 1, 1 9, 9 9, 9 1, 1 1))", frame, "I", "I"},
		{"POLYGON((1 1, 1 2, 2 2, 2 2, 1 1))", frame, "WI", "WI"},
		{"POLYGON((10 2, 12 2, 12 4, 10 2))", square, "I", "I"},
		{"POLYGON((-1 4, 11 4, 11 6, -1 6, -1 4))", square, "I", "I"},
		{"POINT(0 55)", arch, "WI", "D"},
		{"POINT(0 70)", arch, "D", "WI"},
		{"POINT(179 0)", date, "D", "WI"},
		{"POINT(0 0)", date, "WI", "D"},
		{"POINT(180 0)", "POINT(-180 0)", "D", "I"},
	} {
		for spherical, want := range map[bool]string{false: tt.flat, true: tt.spherical} {
			a, err := Parse(tt.a, spherical)
			b, err2 := Parse(tt.b, spherical)
			if err != nil || err2 != nil {
				t.Fatal(tt.a, err, tt.b, err2)
			}
			if got := relations(t, a, b); got != want {
				t.Errorf("%s to %s, spherical %v: got %s, want %s", tt.a, tt.b, spherical, got, want)
			}
		}
	}
}

func TestInvalidShapes(t *testing.T) {
	for _, wkt := range []string{
		"", "LINESTRING(0 0, 1 1)", "POLIGON((0 0, 1 1, 1 0))", "POLYGON", "POINT EMPTY", "POINT Z (1 2 3)", "POINT(nan 1)", "POINT(1e200 1)",
		"POLYGON((1 1, 1 9, 1 1))", "POLYGON((0 0, 9 9, 9 0, 0 8, 0 0))", "POLYGON((0 0, 1 0, 2 0, 0 0))", "POLYGON((0 0, 0 9, 9 0), EMPTY)",
		"POLYGON((0 0, 0 9, 9 0), (20 20, 20 21, 21 20))", "POLYGON((" + strings.Repeat("0 0, 1 1, ", MaxVertices/2) + "1 0))",
	} {
		for _, spherical := range []bool{false, true} {
			if _, err := Parse(wkt, spherical); err == nil {
				t.Errorf("%.60s is accepted, spherical %v", wkt, spherical)
			}
		}
	}
	for _, wkt := range []string{"POINT(0 91)", "POLYGON((0 0, 120 1, -120 -1))"} {
		if _, err := Parse(wkt, true); err == nil {
			t.Errorf("%s is accepted on a sphere", wkt)
		}
	}
}

// Shapes on a small grid often touch.
func TestShortcutsAgreeWithOverlay(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	ring := func(n, low, size int) string {
		var points []string
		for range n {
			points = append(points, fmt.Sprint(low+random.IntN(size), low+random.IntN(size)))
		}
		return "(" + strings.Join(points, ",") + ")"
	}
	next := func() *Shape {
		for {
			wkt := []string{
				"POINT" + ring(1, 0, 8), "POLYGON(" + ring(3, 2, 4) + ")", "POLYGON(" + ring(5, 0, 8) + ")",
				"POLYGON((0 0,7 0,7 7,0 7)," + ring(3, 0, 8) + ")",
			}[random.IntN(4)]
			if s, err := Parse(wkt, false); err == nil {
				return s
			}
		}
	}
	for range 1000 {
		a, b := next(), next()
		within, _ := geom.Within(a.planar(), b.planar())
		got := relations(t, a, b)
		if strings.Contains(got, "W") != (within && !b.isPoint()) || strings.Contains(got, "I") != geom.Intersects(a.planar(), b.planar()) {
			t.Fatalf("%s to %s: got %s", a.planar().AsText(), b.planar().AsText(), got)
		}
	}
}

// wavyRing returns a ring around the origin, whose radius varies by a fifth.
func wavyRing(vertices int, radius float64) (xy [][2]float64) {
	for i := range vertices {
		angle := 2 * math.Pi * float64(i) / float64(vertices)
		r := radius * (1 + math.Sin(9*angle)/5)
		xy = append(xy, [2]float64{r * math.Cos(angle), r * math.Sin(angle)})
	}
	return xy
}

func mustParse(t testing.TB, spherical bool, rings ...[][2]float64) *Shape {
	var texts []string
	for _, ring := range rings {
		var points []string
		for _, p := range ring {
			points = append(points, fmt.Sprint(p[0], p[1]))
		}
		texts = append(texts, "("+strings.Join(points, ",")+")")
	}
	wkt := "POLYGON(" + strings.Join(texts, ",") + ")"
	if len(rings[0]) == 1 {
		wkt = "POINT" + texts[0]
	}
	s, err := Parse(wkt, spherical)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// scatter returns points, and as many small triangles.
func scatter(t testing.TB, n int, spherical bool) (shapes []*Shape) {
	random := rand.New(rand.NewPCG(3, 4))
	for range n {
		x, y := 48*random.Float64()-24, 48*random.Float64()-24
		shapes = append(shapes, mustParse(t, spherical, [][2]float64{{x, y}}), mustParse(t, spherical, [][2]float64{{x, y}, {x + 1, y}, {x, y + 1}}))
	}
	return shapes
}

func TestWorkHardlyGrowsWithTheQuery(t *testing.T) {
	for _, spherical := range []bool{false, true} {
		shapes := scatter(t, 500, spherical)
		for r := Contains; r <= Intersects; r++ {
			work := func(vertices int) (total int) {
				test := NewTest(r, mustParse(t, spherical, wavyRing(vertices, 20)), func(n int) bool { total += n; return true })
				total = 0
				for _, s := range shapes {
					if _, err := test.Holds(s); err != nil {
						t.Fatal(err)
					}
				}
				return total
			}
			if small, large := work(200), work(2000); large > 2*small {
				t.Errorf("relation %d, spherical %v: work %d for 200 vertices, and %d for 2,000", r, spherical, small, large)
			}
		}
	}
}
