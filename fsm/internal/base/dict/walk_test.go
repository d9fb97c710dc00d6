package dict

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestForks writes to nested and sibling forks through one cursor. No table may see another's
// writes.
func TestForks(t *testing.T) {
	for _, p := range pickers {
		t.Run(p.name, func(t *testing.T) {
			r := rand.New(rand.NewSource(2))
			type version struct {
				tab  *Table
				want model
			}
			live := []version{{New(), nil}}
			var left []version
			var c Cursor
			steps := tier.Size(3000, 12000)
			for i := range steps {
				at := r.Intn(len(live))
				v := &live[at]
				pos, key := p.pick(r)
				c.Seek(v.tab, pos, []byte(key), nil)
				if r.Intn(10) < 7 == (i/(steps/4)%2 == 0) {
					e := entry{pos, key, randomData(r), nil}
					c.Put([]byte(key), nil, []byte(e.data), nil)
					v.want.put(e)
				} else if ok, wantOK := c.Delete(), v.want.delete(pos, key); ok != wantOK {
					t.Fatalf("Delete of (%d, %q) = %v, want %v", pos, key, ok, wantOK)
				}
				switch r.Intn(800) {
				case 0:
					left = append(left, *v)
					twin := version{v.tab.Fork(), slices.Clone(v.want)}
					v.tab, v.want = v.tab.Fork(), slices.Clone(v.want)
					live = append(live, twin)
				case 1:
					if len(live) > 1 {
						live = slices.Delete(live, at, at+1)
					}
				}
			}
			for i, v := range slices.Concat(left, live) {
				equal(t, fmt.Sprint("version ", i), v.tab, v.want)
			}
		})
	}
}

// A write to a fork copies only its own path, and only once.
func TestWriteToForkCopiesOnlyAPath(t *testing.T) {
	tab := New()
	for i := range 100_000 {
		put(tab, uint64(i), "key", "data")
	}
	fork := tab.Fork()
	shared := func() (n int) {
		for i := range tab.root.in.children {
			if a, b := &tab.root.in.children[i], &fork.root.in.children[i]; a.in == b.in && (a.in != nil || &a.page[0] == &b.page[0]) {
				n++
			}
		}
		return n
	}
	all := len(tab.root.in.children)
	if got := shared(); got != all {
		t.Fatalf("%d of %d nodes are shared before a write", got, all)
	}
	for range 2 {
		put(fork, 5000, "key", "else")
		if got := shared(); got != all-1 {
			t.Fatalf("%d of %d nodes are shared after a write", got, all)
		}
	}
}

func TestForkStaysSeparateAfterItsSnapshotIsReleased(t *testing.T) {
	original := New()
	var c Cursor
	c.Seek(original, 1, nil, nil)
	c.Put(nil, nil, []byte("old"), nil)
	fork := original.Fork()
	fork.Snapshot().Release()
	c.Seek(fork, 1, nil, nil)
	c.Put(nil, nil, []byte("new"), nil)
	if r, _ := original.Get(1, nil); string(r.Data) != "old" {
		t.Errorf("the original has %q after a write to its fork", r.Data)
	}
}
