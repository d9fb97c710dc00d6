package dict

import (
	"math/rand"
	"testing"
)

// A probe finds a record's exact place, even in a run of equal positions, and spares the search from
// the root unless a neighboring leaf could hold the record.
func TestProbeFindsThePlace(t *testing.T) {
	for _, picker := range pickers {
		r := rand.New(rand.NewSource(3))
		var tab Table
		var c Cursor
		for range 3000 {
			pos, key := picker.pick(r)
			probes := []Probe{{Table: &tab, Pos: pos, Key: []byte(key), Intent: ToPut}}
			Prefetch(new(Lines), probes)
			p := &probes[0]
			found := c.Seek(&tab, pos, p.Key, nil)
			if p.node != c.leaf || found && p.i != c.i {
				t.Fatalf("%s: the probe for (%d, %q) is at slot %d of %p, want %d of %p", picker.name, pos, key, p.i, p.node, c.i, c.leaf)
			}
			i, gotFound, valid := p.search(&tab, pos, p.Key)
			if wantValid := found || p.span.surrounds(pos); i != c.i || gotFound != found || valid != wantValid {
				t.Fatalf("%s: search(%d, %q) = %d, %v, %v, want %d, %v, %v", picker.name, pos, key, i, gotFound, valid, c.i, found, wantValid)
			}
			c.Put(p.Key, nil, make([]byte, 40), nil)
		}
	}
}

// The guess must not affect the result, however skewed the separators and however wrong the span.
func TestFirstNear(t *testing.T) {
	r := rand.New(rand.NewSource(4))
	for size := 2; size <= maxInner; size++ {
		n := &inner{pos: make([]uint64, size)}
		for i, skew := 1, r.Intn(12); i < size; i++ {
			n.pos[i] = n.pos[i-1] + uint64(r.Intn(4<<r.Intn(1+skew)))
		}
		n.pos[0] = ^uint64(0) // never read
		end := n.pos[size-1] + 2
		for range 200 {
			x := r.Uint64() % end
			for _, s := range []span{{0, end}, {x, x}, {end / 2, end}, fullSpan} {
				if got, want := n.firstNear(x, s), n.firstAt(x); got != want {
					t.Fatalf("firstNear(%d, %v) in %v = %d, want %d", x, s, n.pos, got, want)
				}
			}
		}
	}
}
