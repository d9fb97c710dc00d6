package index

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/shape"
)

func randomShape(r *rand.Rand, size int) string {
	x, y := r.IntN(60)-30, r.IntN(60)-30
	if r.IntN(3) == 0 {
		return fmt.Sprintf("POINT(%d %d)", x, y)
	}
	return fmt.Sprintf("POLYGON((%d %d, %d %[2]d, %[1]d %[4]d))", x, y, x+1+r.IntN(size), y+1+r.IntN(size))
}

func TestShapesAgreeWithScan(t *testing.T) {
	for _, system := range []string{"FLAT", "SPHERICAL"} {
		ix, r, stored := newIndex(t, "SCHEMA g GEOSHAPE "+system), rand.New(rand.NewPCG(1, 2)), map[string]*shape.Shape{}
		for i := range 400 {
			key, wkt := strconv.Itoa(r.IntN(150)), randomShape(r, 10)
			if put(t, ix, key, hash(wkt)); i%4 == 0 {
				ix.Delete(key)
				delete(stored, key)
			} else {
				stored[key], _ = shape.Parse(wkt, system != "FLAT")
			}
		}
		for i := range 60 {
			source := "@g:[" + []string{"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"}[i%4] + " $s]"
			q, err := query.Parse(source, ix.def, query.Options{Dialect: 2, Params: map[string]string{"s": randomShape(r, 40)}})
			if err != nil {
				t.Fatal(err)
			}
			var got, want []string
			m, err := ix.Match(t.Context(), q, Options{})
			if err == nil {
				err = m.Each(func(h *Hit) error {
					got = append(got, h.Key)
					return nil
				})
			}
			test := shape.NewTest(q.Root.Area.Relation, q.Root.Area.Shape, func(int) bool { return true })
			for key, s := range stored {
				if holds, _ := test.Holds(s); holds {
					want = append(want, key)
				}
			}
			if slices.Sort(got); err != nil || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Fatalf("%s %s: got %v, %v, want %v", system, q.Explain(nil), got, err, want)
			}
		}
	}
}

func TestShapesAreCounted(t *testing.T) {
	ix, r := newIndex(t, "SCHEMA g GEOSHAPE FLAT"), rand.New(rand.NewPCG(1, 2))
	empty, before := ix.fields[0].shapes.bytes, heap()
	const n = 10_000
	for i := range n {
		put(t, ix, strconv.Itoa(i), hash(randomShape(r, 10)))
	}
	if real, counted := heap()-before, ix.Bytes(); real > counted*5/4 || counted > real*3/2 {
		t.Errorf("the index counts %d bytes, but takes %d", counted, real)
	}
	for i := range n {
		ix.Delete(strconv.Itoa(i))
	}
	if f := ix.fields[0].shapes; f.bytes != empty || f.boxes.Len() != 0 {
		t.Errorf("%d bytes and %d boxes remain", f.bytes-empty, f.boxes.Len())
	}
	d := hash("POLYGON((0 0, 0 1, 1 0))")
	if d.MaxBytes = 100; func() error { _, err := ix.Analyze(d); return err }() != ErrTooLarge {
		t.Error("a shape may exceed MaxBytes")
	}
	runtime.KeepAlive(ix)
}
