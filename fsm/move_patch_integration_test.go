//go:build integration

package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// FuzzEditsAgree changes a large value of each type while it moves, and restores the target's follower between edits.
func FuzzEditsAgree(f *testing.F) {
	for seed := range uint64(tier.Size(2, 100) * len(busyValues)) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		r, random, value := newMoveRig(t), rand.New(rand.NewPCG(seed, 1)), busyValues[seed%uint64(len(busyValues))]
		r.groups[0].repeat(3000, value.fill)
		for i := range 4 {
			v := r.groups[i%3].open(r.groups[(i+1)%3], slotsOfTag("a"))
			for range 300 {
				switch n := random.IntN(100); {
				case n < 10:
					v.copy(1 + random.IntN(2<<random.IntN(20)))
				case n < 11:
					v.to.restart()
				case n < 14:
					r.wall += random.Int64N(2 << random.IntN(11))
				case n < 15:
					v.from.do(randomLines(random, anyValueLines)...)
				case n < 15+4*i && value.rare != nil:
					v.from.do(randomLines(random, value.rare)...)
				case n > 94:
					v.from.rollBack(randomLines(random, slices.Concat(value.small, value.rare, anyValueLines)))
				default:
					v.from.do(randomLines(random, value.small)...)
				}
			}
			v.finishAndCompare()
		}
	})
}
