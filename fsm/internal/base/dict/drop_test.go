package dict

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestDropFirst drops prefixes of all sizes between other writes. Snapshots and fork sources must
// not change.
func TestDropFirst(t *testing.T) {
	for _, p := range pickers {
		t.Run(p.name, func(t *testing.T) {
			r := rand.New(rand.NewSource(3))
			var c Cursor
			for round := range tier.Size(3, 18) {
				tab := New()
				var want model
				var shots []*Table
				var wants []model
				for range []int{10, 300, 4000}[round%3] {
					pos, key := p.pick(r)
					e := entry{pos, key, randomData(r), nil}
					if round%2 == 0 {
						e.ref = new(Object)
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

func TestDeleteWhile(t *testing.T) {
	for _, p := range pickers {
		r, tab := rand.New(rand.NewSource(4)), New()
		var c Cursor
		var want model
		for i := range tier.Size(400, 4000) {
			pos, key := p.pick(r)
			e := entry{pos, key, randomData(r), nil}
			if i%50 == 0 {
				e.ref = new(Object)
			}
			c.Seek(tab, pos, []byte(key), nil)
			c.Put([]byte(key), nil, []byte(e.data), e.ref)
			want.put(e)
		}
		snapshot, all := tab.Snapshot(), slices.Clone(want)
		for len(want) > 0 {
			at, left := r.Intn(len(want)), r.Intn(50)
			c.Seek(tab, want[at].pos, []byte(want[at].key), nil)
			c.DeleteWhile(func(pos uint64, record Record) bool {
				if left--; left >= 0 {
					want.delete(pos, string(record.Key))
				}
				return left >= 0
			})
			equal(t, p.name, tab, want)
		}
		equal(t, "the snapshot", snapshot, all)
	}
}
