package dict

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/tier"
)

// TestDropFirst drops prefixes of all sizes between other writes. Snapshots and fork sources must
// not change.
func TestDropFirst(t *testing.T) {
	for _, p := range pickers {
		t.Run(p.name, func(t *testing.T) {
			r := rand.New(rand.NewSource(3))
			var c Cursor[int]
			for round := range tier.Size(3, 18) {
				tab := New[int]()
				var want model
				var shots []*Table[int]
				var wants []model
				for range []int{10, 300, 4000}[round%3] {
					pos, key := p.pick(r)
					e := entry{pos, key, randomData(r), nil}
					if round%2 == 0 {
						e.ref = new(int)
					}
					c.Seek(tab, pos, []byte(key), nil)
					c.Put([]byte(key), nil, []byte(e.data), e.ref)
					want.put(e)
				}
				for len(want) > 0 {
					switch r.Intn(8) {
					case 0:
						shots, wants = append(shots, tab.Snapshot()), append(wants, slices.Clone(want))
					case 1:
						shots, wants = append(shots, tab), append(wants, slices.Clone(want))
						tab = tab.Fork()
					}
					n := min(len(want), []int{0, 1, 3, 60, 500, r.Intn(len(want) + 2)}[r.Intn(6)])
					c.DropFirst(tab, n)
					want = slices.Clone(want[n:])
					equal(t, fmt.Sprint("without the first ", n), tab, want)
					pos, key := p.pick(r)
					e := entry{pos, key, randomData(r), nil}
					if n > 0 {
						c.Seek(tab, pos, []byte(key), nil)
						c.Put([]byte(key), nil, []byte(e.data), nil)
						want.put(e)
						remove(tab, pos, key)
						want.delete(pos, key)
					}
				}
				for i := range shots {
					equal(t, "what was kept", shots[i], wants[i])
				}
			}
		})
	}
}
