package keyspace

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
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

// keepingState returns the state of a group that keeps copies of the first n even slots, and owns all others.
func keepingState(n int) *shard.State {
	state := shard.Initial("id")
	state.Owners = nil
	for slot := range resp.Slots {
		r, owner := shard.Range{First: slot, Last: slot}, shard.Home
		if slot%2 == 0 && slot < 2*n {
			owner, state.Kept = "other", append(state.Kept, shard.KeptCopy{Slots: r})
		}
		state.Owners = state.Owners.Append(shard.Span{Slots: r, Assignment: shard.Assignment{Group: owner}})
	}
	return state
}

// Every step of a move builds a mask, and each slot that was pinned elsewhere leaves a kept copy.
func TestSlotMaskIsLinearInKeptCopies(t *testing.T) {
	cost := func(n int) time.Duration {
		state := keepingState(n)
		return cputime.Best(10, func() { newSlotMask(state) })
	}
	if small, large := cost(200), cost(2000); large > 30*small+time.Millisecond {
		t.Errorf("takes %v, and %v with ten times the copies", small, large)
	}
}

func TestCountsIgnoreKeptCopies(t *testing.T) {
	const calls = 200
	s := newSpace()
	for i := range 30_000 {
		s.Txn(0, 1, 0).SetString(strconv.AppendInt(nil, int64(i), 10), nil, 0)
	}
	for name, call := range map[string]func(*View){
		"Len":       func(v *View) { v.Len() },
		"RandomKey": func(v *View) { v.RandomKey() },
		"Scan":      func(v *View) { v.Scan(slotStart(3000), 10, func(Entry) {}) },
	} {
		cost := func(n int) time.Duration {
			s.AssignSlots(keepingState(n))
			best := cputime.Best(5, func() {
				for range calls {
					s.Txn(0, 1, 0).SetString([]byte("visible"), nil, 0)
					s.Txn(0, 1, 0).Delete([]byte("visible"))
					call(s.View(0, Instant{1, 1}))
				}
			})
			t.Logf("%s: %v with %d copies", name, best/calls, n)
			return best
		}
		if small, large := cost(10), cost(1000); large > 4*small+time.Millisecond {
			t.Errorf("%s: takes %v, and %v with a hundred times the copies", name, small, large)
		}
	}
}

// The cached counts must follow writes to hidden keys, rollbacks, purges and new masks. A pinned Mirror keeps its own.
func TestHiddenCounts(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 2)), newSpace()
	check := func(s *Space) {
		t.Helper()
		d, stored, visible := s.db(0), 0, 0
		d.keys.Ascend(0, func(_ uint64, record dict.Record) bool {
			if !s.mask.hides(record.Key) {
				if got := d.storedRank(visible); got != stored {
					t.Fatalf("storedRank(%d) = %d, want %d", visible, got, stored)
				}
				visible++
			}
			stored++
			return true
		})
		walked := 0
		d.ascendVisible(0, func(uint64, dict.Record) bool { walked++; return true })
		if d.visibleLen() != visible || walked != visible {
			t.Fatalf("%d keys are counted and %d visited, want %d", d.visibleLen(), walked, visible)
		}
	}
	write := func() {
		key := strconv.AppendInt(nil, r.Int64N(60), 10)
		if r.IntN(3) == 0 {
			s.Txn(0, 1, 0).Delete(key)
		} else if s.layout == nil || !slices.ContainsFunc(s.layout.garbage, func(g span) bool { return g.containsKey(key) }) {
			s.Txn(0, 1, 0).SetString(key, nil, 0)
		}
	}
	for range 500 {
		var m Mirror
		m.Fill(s)
		m.Pin()
		switch r.IntN(30) {
		case 0:
			state := keepingState(r.IntN(resp.Slots / 2))
			state.Kept = state.Kept[:r.IntN(len(state.Kept)+1)]
			s.AssignSlots(state)
		case 1, 2:
			s.PurgeGarbage(1)
		case 3, 4, 5, 6, 7:
			s.Begin()
			write()
			check(s)
			s.Undo()
		default:
			write()
		}
		for _, i := range r.Perm(2) {
			check([]*Space{s, m.Space()}[i])
		}
		m.Clear()
	}
}
