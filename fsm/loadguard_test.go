package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// countingGuard is crowded, and then full, after a number of reservations.
type countingGuard struct {
	calls, crowdedAt, fullAt int
	holds                    int64
	exited                   bool
}

func (g *countingGuard) Spare() int64                         { return 0 }
func (g *countingGuard) Holes() int64                         { return 0 }
func (g *countingGuard) Crowded(int64) bool                   { return g.calls >= g.crowdedAt }
func (g *countingGuard) Reserve(int64) bool                   { g.calls++; return g.calls <= g.fullAt }
func (g *countingGuard) Shortage(int64, float64, int64) error { return ErrNoMemory }
func (g *countingGuard) Holds(footprint int64) bool           { return footprint <= g.holds }
func (g *countingGuard) Exit(int64, int64)                    { g.exited = true }

func TestLoadRunsShortAtAnyPoint(t *testing.T) {
	r, _ := newColdRig(t)
	value := strings.Repeat("v", 1000)
	for i := range 400 {
		r.doIn(i%2, fmt.Sprintf("SET s%d %s EX 1000", i, value), fmt.Sprintf("HSET h%d f %s", i, value),
			fmt.Sprintf("HEXPIRE h%d 1000 FIELDS 1 f", i), "RPUSH list "+value)
	}
	const pinned = 2500_000
	r.do("HSET large f " + strings.Repeat("v", pinned))
	want := stream(t, r.m)
	for at := 0; ; at++ {
		m := New()
		m.SetLoadGuard(&countingGuard{fullAt: at})
		if err := m.Restore(bytes.NewReader(want)); err == nil && at > 0 {
			break
		} else if !errors.Is(err, ErrNoMemory) {
			t.Fatalf("full at %d: got %v", at, err)
		}
		m, _ = tiered(t)
		m.tiering.Budget = 1 << 30
		m.SetLoadGuard(&countingGuard{crowdedAt: at, fullAt: math.MaxInt})
		if err := m.Restore(bytes.NewReader(want)); err != nil || m.Bytes() != r.m.Bytes() || !bytes.Equal(stream(t, m), want) {
			t.Fatalf("crowded at %d: the state differs: %v", at, err)
		}
		if spillAll(r.m); m.HotBytes() > r.m.HotBytes()+64<<10 {
			t.Errorf("crowded at %d: %d bytes are hot, want about %d", at, m.HotBytes(), r.m.HotBytes())
		}
	}
}

func TestOnlyANodeThatIsTooSmallExits(t *testing.T) {
	for _, tt := range []struct {
		name            string
		holds, capacity int64
		want            bool
	}{
		{"the data fits", 64 << 20, 1 << 30, false},
		{"the leader has counted this node", 4 << 20, 4 << 20, false},
		{"it has not", 4 << 20, 1 << 30, true},
	} {
		r, guard := newRig(t), &countingGuard{holds: tt.holds}
		r.m.SetLoadGuard(guard)
		r.m.Apply(Position{Index: r.index + 1, Term: 1}, &entry.Batch{
			Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{{Commands: writes("SETRANGE k 3500000 x")}},
			Budget: entry.Limits{Steps: 1 << 30, MaxMemory: tt.capacity, Threshold: tt.capacity, Capacity: tt.capacity},
		}, nil)
		if guard.exited != tt.want || r.m.Bytes() < 3500000 {
			t.Errorf("%s: got exit %v with %d bytes", tt.name, guard.exited, r.m.Bytes())
		}
	}
}
