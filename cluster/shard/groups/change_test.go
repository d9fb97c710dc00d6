package groups

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// filledSim returns a balanced cluster with about 1 MB of data.
func filledSim(t *testing.T, groups int, version uint64) *sim {
	s := newSimAt(t, 1, version)
	s.preset(groups)
	s.eventually(s.balanced)
	for i := range 1000 {
		s.do("SET", fmt.Sprint("key", i), strings.Repeat("v", 950))
	}
	return s
}

func TestChangesAreChecked(t *testing.T) {
	remove := api.GroupChange{Op: api.RemoveGroup, Name: "g2"}
	pin := api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: shard.All()}
	add := api.GroupChange{Op: api.AddGroup, Name: "g3", Raft: "g3"}
	with := func(group string, r api.Resources) func(*sim) {
		return func(s *sim) { s.group(group).resources.Store(&r) }
	}
	archiving := func(group string, m api.MemberResources) func(*sim) {
		return func(s *sim) {
			with("home", api.Resources{Members: []api.MemberResources{{Archive: "/a"}}})(s)
			with(group, api.Resources{Members: []api.MemberResources{m}})(s)
		}
	}
	smallDisk := api.Resources{Members: []api.MemberResources{{ID: "n", Disk: api.DiskSpace{Total: 9e6, Free: 5e6, Reserve: 4.9e6}}}}
	for _, tt := range []struct {
		change   api.GroupChange
		prepare  func(*sim)
		reason   string
		forcible bool
	}{
		{remove, func(s *sim) { s.groups[0].set(system.MaxMemory, 800_000) }, "and maxmemory is 781 KiB: raise", false},
		{remove, with("home", api.Resources{Capacity: 1_080_000}), "less than 10%", true},
		{remove, with("home", api.Resources{Capacity: 800_000, Policy: "allkeys-lru"}), "would evict", true},
		{remove, with("home", api.Resources{Capacity: 800_000, Policy: "volatile-lru"}), "raise the limit", false},
		{remove, func(s *sim) {
			with("home", api.Resources{Capacity: 800_000, Policy: "volatile-lru"})(s)
			for i := range 500 {
				s.do("EXPIRE", fmt.Sprint("key", i), "1000")
			}
		}, "would evict", true},
		{remove, with("home", smallDisk), "more disk space", true},
		{remove, func(s *sim) { s.group("g2").setDown(true) }, "owns 8192 of the slots", false},
		{remove, func(s *sim) { // an older binary
			s.group("g2").handlers.Delete(topicSurvey.Name)
			s.groups[0].set(system.MaxMemory, 800_000)
		}, "group home would hold", false},
		{pin, with("g2", api.Resources{Capacity: 800_000}), "its nodes have memory for", false},
		{pin, func(s *sim) { s.group("g2").setDown(true) }, "cannot check all groups", true},
		{pin, func(s *sim) {
			s.group("g2").knows.Store(feature.Sharding)
			s.groups[0].Allow(feature.Newest)
		}, "g2 is at cluster version 12", true},
		{add, with("g3", api.Resources{Capacity: 200_000}), "group g3 would hold", false},
		{add, with("g3", api.Resources{MaxMemory: 204_800}), "maxmemory is 200 KiB", false},
		{pin, archiving("g2", api.MemberResources{}), "does not archive to /a", true},
		{add, archiving("g3", api.MemberResources{Archive: "/b"}), "does not archive to /a", true},
		{add, archiving("g3", api.MemberResources{Archive: "/a", ArchiveError: "denied"}), "cannot write the archive: denied", true},
		{add, with("g3", smallDisk), "node n of group g3", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := filledSim(t, 2, feature.Sharding)
			s.start("g3")
			tt.prepare(s)
			home, revision := s.groups[0], s.groups[0].state().Revision
			wantError(t, home.Change(t.Context(), tt.change), tt.reason)
			if home.state().Revision != revision {
				t.Errorf("%s: the directory has changed", tt.reason)
			}
			tt.change.Force = true
			if err := home.Change(t.Context(), tt.change); (err == nil) != tt.forcible {
				t.Errorf("%s: with FORCE, got %v", tt.reason, err)
			}
			if home.state().Origin != nil && home.Machine.Version() < feature.MoveOrigins {
				t.Errorf("%s: the directory has a field that older binaries drop", tt.reason)
			}
		})
	}
}

// Pinning a slot must not visit all keys.
func TestSurveyVisitsOnlyLeavingSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home := filledSim(t, 2, feature.Newest).groups[0]
		s, slot := home.state(), shard.All()
		for i := 0; s.Owners.At(slot.First).Group != s.Self || slot.Len() > 1; i++ {
			slot.First = resp.Slot(fmt.Append(nil, "key", i))
			slot.Last = slot.First
		}
		plan := s.Plan.Set(shard.Span{Slots: slot, Assignment: shard.Assignment{Group: "g2", Pinned: true}})
		_, moved := home.Machine.MeasureSlots(slot, math.MaxInt64)
		want := map[string]int64{"g2": moved, s.Self: home.Machine.Bytes() - moved}
		if got := home.measure(s, plan); moved == 0 || !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		// Each slot that is visited allocates.
		if allocs := testing.AllocsPerRun(1, func() { home.measure(s, plan) }); allocs > 1000 {
			t.Errorf("%v allocations", allocs)
		}
	})
}

// Whichever step a move has reached, a cancellation undoes no move, and names all that have finished.
func TestCancel(t *testing.T) {
	for delay := time.Duration(0); delay < 12*simCommit; delay += 2 * simCommit {
		synctest.Test(t, func(t *testing.T) {
			s := filledSim(t, 2, feature.Newest)
			home, g2 := s.groups[0], s.groups[1]
			s.change(api.GroupChange{Op: api.RemoveGroup, Name: "g2"})
			s.eventually(func() error { return want(g2.Stats().Slots > 0, true) })
			time.Sleep(delay)
			for range 2 {
				s.change(api.GroupChange{Op: api.CancelChanges})
				s.eventually(s.balanced)
			}
			list, moved := home.List(t.Context()), g2.Stats().Slots
			if got, want := list[0].DescribeMoved(), fmt.Sprintf("8192-%d to home", 8191+moved); got != want || list[0].Draining || !list[1].Canceled {
				t.Errorf("got %q in %+v, want %q", got, list, want)
			}
			if home.Stats().Slots != 0 || list[0].Keys+list[1].Keys != 1000 {
				t.Errorf("slots have moved back, or keys are missing: %+v", list)
			}
		})
	}
}

// A new group that dies during its first move is removed, unless that move has committed.
func TestRemoveDeadGroup(t *testing.T) {
	for _, diesAt := range []shard.Op{shard.Enroll, shard.Expect, shard.Freeze, shard.Give} {
		synctest.Test(t, func(t *testing.T) {
			s := filledSim(t, 2, feature.Newest)
			home, g3 := s.groups[0], s.start("g3")
			s.mu.Lock()
			s.onStep = func(_ *simGroup, op shard.Op) {
				if op == diesAt && !g3.down.Swap(true) {
					g3.elect()
				}
			}
			s.mu.Unlock()
			s.change(api.GroupChange{Op: api.AddGroup, Name: "g3", Raft: "g3"})
			s.eventually(func() error { return want(slices.Contains(home.Down(t.Context()), "g3"), true) })
			remove := api.GroupChange{Op: api.RemoveGroup, Name: "g3", Force: true}
			if diesAt == shard.Give {
				wantError(t, home.Change(t.Context(), remove), "owns 256 of the slots")
				return
			}
			s.group("g2").setDown(true)
			wantError(t, home.Change(t.Context(), remove), "neither does group g2")
			s.group("g2").setDown(false)
			s.change(remove)
			s.eventually(s.balanced)
			if moved := home.Stats().Slots + s.group("g2").Stats().Slots; moved != 0 {
				t.Errorf("%s: %d slots have moved between the other groups", diesAt, moved)
			}
			g3.setDown(false)
			s.eventually(func() error { return want(g3.state().Status, shard.Retired) })
		})
	}
}

// A scan of a group that takes no part in the moves holds them too, but not forever.
func TestHoldIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := filledSim(t, 3, feature.Newest)
		home, g2, g3 := s.groups[0], s.groups[1], s.groups[2]
		s.change(api.GroupChange{Op: api.PinSlots, Name: "home", Slots: shard.All()})
		s.eventually(func() error { return want(g3.state().Held().Count(), 0) })
		s.eventually(s.balanced)
		s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: shard.All()})
		time.Sleep(100 * time.Millisecond)
		for range 3 { // a monitor uses up only its own time
			g3.HoldMoves(api.CountHold)
			time.Sleep(maxCountHeld/3 + gateInterval)
		}
		g3.HoldMoves(api.ScanHold)
		before := g2.state().Held().Count()
		stop := s.every(holdTime-holdRenewal, func() { g3.HoldMoves(api.ScanHold) })
		time.Sleep(maxHeld - time.Second)
		status := home.ownStatus(home.state())
		if got := g2.state().Held().Count(); got != before || !status.Held || status.Blocked != "" {
			t.Errorf("g2 went from %d to %d slots; home has %+v", before, got, status)
		}
		if took := s.eventually(s.balanced); took > 5*time.Second {
			t.Errorf("the moves took another %v", took)
		}
		stop()
		time.Sleep(holdTimeout) // for the last requests
	})
}
