package groups

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

var groupCount = flag.Int("groups", tier.Size(8, 100), "number of groups in TestManyGroups")

// Counters stay exact while the cluster grows and shrinks, with lost and repeated messages, and with
// elections after every kind of step.
func TestMovesSurviveFaults(t *testing.T) {
	for seed := range uint64(tier.Size(2, 50)) {
		synctest.Test(t, func(t *testing.T) {
			s, elections := newSim(t, seed), make(map[shard.Op]int)
			s.lossy.Store(true)
			s.onStep = func(g *simGroup, op shard.Op) {
				if elections[op] == 0 || s.rand.IntN(30) == 0 {
					elections[op]++
					g.elect()
				}
			}
			counters := make([]int, 500)
			increment := func(i int) bool {
				got, ok := s.do("INCR", fmt.Sprint("key", i))
				if ok {
					if counters[i]++; got != fmt.Sprint(":", counters[i]) {
						t.Errorf("seed %d: INCR key%d = %s, want %d", seed, i, got, counters[i])
					}
				}
				return ok
			}
			stop := s.every(2*time.Millisecond, func() { increment(s.intN(len(counters))) })
			removed := []*simGroup{s.add("g2"), s.add("g3")}
			s.eventually(s.balanced)
			for _, g := range removed {
				s.change(api.GroupChange{Op: api.RemoveGroup, Name: g.name})
			}
			s.eventually(s.balanced)
			stop()
			synctest.Wait()
			for i := range counters {
				if !increment(i) {
					t.Errorf("seed %d: no group serves key%d", seed, i)
				}
			}
			for _, g := range removed {
				s.eventually(func() error { return want(g.state().Status, shard.Retired) })
			}
		})
	}
}

func want[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (s *sim) awaitBlocked(g *simGroup, reason string) {
	s.t.Helper()
	s.eventually(func() error {
		if got := g.ownStatus(g.state()).Blocked; !strings.Contains(got, reason) {
			return fmt.Errorf("blocked by %q, want %q", got, reason)
		}
		return nil
	})
}

func TestMovesContinueWithoutHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home, g2, g3 := s.groups[0], s.add("g2"), s.add("g3")
		s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: shard.All()})
		s.eventually(s.balanced)
		g3.setDown(true)
		s.change(api.GroupChange{Op: api.PinSlots, Name: "g3", Slots: shard.All(), Force: true})
		s.awaitBlocked(g2, "group g3 has no leader")
		home.setDown(true)
		g3.setDown(false)
		s.eventually(func() error { return want(g3.state().Held().Count(), resp.Slots) })
		if list := g3.List(t.Context()); list[0].Unreachable != "" || list[2].Unreachable == "" {
			t.Errorf("got %+v, want only home to be unreachable", list)
		}
	})
}

func TestMovesRespectRateAndMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home := s.groups[0]
		for i := range 4000 {
			s.do("SET", fmt.Sprint("key", i), strings.Repeat("v", 1000))
		}
		home.set(system.MoveRate, 0)
		g2 := s.add("g2")
		s.awaitBlocked(home, "move-rate is 0")
		g2.headroom.Store(1)
		const rate = 50_000
		home.set(system.MoveRate, rate)
		s.awaitBlocked(home, "does not have the memory")
		g2.headroom.Store(math.MaxInt64)
		took := s.eventually(s.balanced)
		if got := float64(home.Stats().Bytes) / took.Seconds(); got < 0.85*rate || got > 1.05*rate {
			t.Errorf("moved %.0f bytes per second, want %d", got, rate)
		}
	})
}

// TestManyGroups measures the cost of one more group, of idleness and of an election. Run it with -v.
func TestManyGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := newSim(t, 1), *groupCount
		s.groups[0].set(system.MoveRetention, 86400) // releases would count as idle work
		s.preset(n - 1)
		time.Sleep(gossipInterval)
		const keyCount = 20_000
		for i := range keyCount {
			s.do("SET", fmt.Sprint("key", i), strings.Repeat("v", 100))
		}
		moved := func() (total api.MoveStats) {
			for _, g := range s.groups {
				total.Slots += g.Stats().Slots
				total.Bytes += g.Stats().Bytes
			}
			return total
		}
		reset := func() { s.messages.Store(0); s.bytes.Store(0); s.entries.Store(0) }

		reset()
		before, last := moved(), s.add("last")
		took := s.eventually(s.balanced)
		slots := moved().Slots - before.Slots
		t.Logf("from %d to %d groups: %d slots, %d of %d keys and %d bytes moved in %v, with %d calls",
			n-1, n, slots, last.ownStatus(last.state()).Keys, keyCount, moved().Bytes-before.Bytes, took, s.messages.Load())
		if slots != int64(resp.Slots/n) {
			t.Errorf("moved %d slots, want %d", slots, resp.Slots/n)
		}

		period := time.Duration(n) * gossipInterval
		time.Sleep(2 * period)
		reset()
		time.Sleep(3 * period)
		groupSeconds := 3 * period.Seconds() * float64(n)
		calls := float64(s.messages.Load()) / groupSeconds
		t.Logf("idle, per group and second: %.2f calls, %.0f bytes", calls, float64(s.bytes.Load())/groupSeconds)
		if calls > 2.5 || s.entries.Load() > 0 {
			t.Errorf("idle: got %.2f calls per group and second and %d entries, want at most 2.5 and none", calls, s.entries.Load())
		}

		last.setDown(false)
		took = s.eventually(func() error {
			return want(slices.IndexFunc(s.groups[:n-1], func(g *simGroup) bool {
				peer, _ := g.state().Peer(last.name)
				return peer.Term != last.term.Load()
			}), -1)
		})
		if t.Logf("all groups know a new leader after %v", took); took > announceInterval {
			t.Errorf("want at most %v", announceInterval)
		}
	})
}

func TestTargetAbortsWhenSourceIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		s.onStep = func(_ *simGroup, op shard.Op) {
			if op == shard.Expect {
				s.groups[0].down.Store(true)
			}
		}
		g2 := s.add("g2")
		s.eventually(func() error { return want(g2.state().In != nil, true) })
		s.eventually(func() error { return want(g2.state().In, nil) })
	})
}

func TestLargeSlotDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		s.do("SET", "foo", strings.Repeat("v", 10_000))
		s.start("g2").headroom.Store(1000)
		s.change(api.GroupChange{Op: api.AddGroup, Name: "g2", Raft: "g2"})
		s.eventually(func() error { return want(s.groups[1].state().Held().Count(), resp.Slots/2-1) })
	})
}

// The target is lost after the commit point, and its replacement gets the keys that the source still has.
func TestLostCopyIsSentAgain(t *testing.T) {
	for seed := range uint64(tier.Size(4, 40)) {
		synctest.Test(t, func(t *testing.T) {
			s, lostAt := newSim(t, seed), []shard.Op{shard.Give, shard.Take}[seed%2]
			const keys, key = 200, "{tag}%d"
			value := strings.Repeat("v", 10_000)
			for i := range keys {
				s.do("SET", fmt.Sprintf(key, i), value)
			}
			slot := shard.Range{First: resp.Slot(key), Last: resp.Slot(key)}
			source, lost := s.add("g3"), s.add("g2")
			s.change(api.GroupChange{Op: api.PinSlots, Name: "g3", Slots: slot})
			s.eventually(s.balanced)
			s.mu.Lock()
			s.onStep = func(g *simGroup, op shard.Op) {
				if op == lostAt && !lost.down.Load() && source.state().Access(slot.First) == shard.InTransit {
					_ = s.groups[0].applySystem((&shard.Step{Op: shard.Learn, Map: lost.state().Map}).Command()) // its last announcement
					lost.down.Store(true)
					lost.elect() // the source gets no confirmation
				} else if op == shard.Copy && g != lost && s.rand.IntN(8) == 0 {
					source.elect()
				}
			}
			s.mu.Unlock()
			s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: slot})
			s.eventually(func() error { return want(lost.down.Load(), true) })
			s.start("g2")
			s.lossy.Store(true)
			s.change(api.GroupChange{Op: api.AddGroup, Name: "g2", Raft: "g2", Force: true})
			if seed%4 >= 2 {
				s.change(api.GroupChange{Op: api.RemoveGroup, Name: "g2"})
			}
			s.eventually(s.balanced)
			for i := range keys {
				if got, _ := s.do("GET", fmt.Sprintf(key, i)); !strings.HasSuffix(got, value) {
					t.Fatalf("seed %d: key %d is %.20q, want its value", seed, i, got)
				}
			}
		})
	}
}
