package keyspace

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

func TestSubtractSpans(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	covers := func(spans []span, pos uint64) bool {
		return slices.ContainsFunc(spans, func(s span) bool { return s.contains(pos) })
	}
	for range 500 {
		var spans, gaps []span
		for from := r.Uint64N(5); from < 50; from = spans[len(spans)-1].to + 1 + r.Uint64N(4) {
			spans = append(spans, span{from, from + 1 + r.Uint64N(9)})
		}
		for from := r.Uint64N(9); from < 50; from += r.Uint64N(15) {
			gaps = append(gaps, span{from, from + 1 + r.Uint64N(12)})
		}
		rest := subtractSpans(spans, gaps)
		for pos := range uint64(70) {
			if covers(rest, pos) != (covers(spans, pos) && !covers(gaps, pos)) {
				t.Fatalf("%v minus %v is %v, which is wrong at %d", spans, gaps, rest, pos)
			}
		}
	}
}

// Every step of a move builds a mask, and each slot that was pinned elsewhere leaves a kept copy.
func TestSlotMaskIsLinearInKeptCopies(t *testing.T) {
	cost := func(n int) time.Duration {
		state := shard.Initial("id")
		state.Owners = nil
		for slot := range 2 * n {
			r, owner := shard.Range{First: slot, Last: slot}, shard.Home
			if slot%2 == 0 {
				owner, state.Kept = "other", append(state.Kept, shard.KeptCopy{Slots: r})
			}
			state.Owners = append(state.Owners, shard.Span{Slots: r, Assignment: shard.Assignment{Group: owner}})
		}
		best := time.Duration(math.MaxInt64)
		for range 10 {
			best = min(best, cputime.Of(func() { newSlotMask(state) }))
		}
		return best
	}
	if small, large := cost(200), cost(2000); large > 30*small+time.Millisecond {
		t.Errorf("takes %v, and %v with ten times the copies", small, large)
	}
}
