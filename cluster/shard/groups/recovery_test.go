package groups

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func (g *simGroup) save() []byte {
	var saved bytes.Buffer
	snapshot := g.Machine.Snapshot()
	defer snapshot.Release()
	if _, err := snapshot.WriteTo(&saved); err != nil {
		g.sim.t.Error(err)
	}
	return saved.Bytes()
}

// recoverFrom replaces a group that is down as raftkv recover does, and adds it again.
func (s *sim) recoverFrom(lost *simGroup, saved []byte) {
	g := s.start(lost.name)
	g.setDown(true)
	synctest.Wait()
	s.mu.Lock()
	id := g.Machine.ClusterID()
	err := g.Machine.Restore(bytes.NewReader(saved))
	if err == nil {
		err = g.Machine.Rebootstrap(id, []system.Member{{ID: "node1", Raft: "h:1"}})
	}
	g.skew = lost.skew
	g.term.Store(lost.term.Load())
	s.mu.Unlock()
	if err != nil {
		s.t.Fatal(err)
	}
	g.setDown(false)
	s.change(api.GroupChange{Op: api.AddGroup, Name: g.name, Raft: g.name})
}

// A slot goes from g2 to g3 and back. One or both are then recovered from any step of that. The slot must have the
// keys from one moment, and from no earlier than a group that has lost nothing knows.
func TestRecoveryTakesKeptCopies(t *testing.T) {
	const keys = 30
	padding := strings.Repeat("v", 10_000)
	for seed := range uint64(tier.Size(18, 600)) {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, seed)
			s.preset(3)
			s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: slotOf("tag")})
			s.eventually(s.balanced)
			write := func(round int) {
				for i := range keys {
					s.do("SET", fmt.Sprint("{tag}", i), fmt.Sprint(padding, round))
				}
				s.do("DEL", fmt.Sprint("{tag}", round))
			}
			write(0)
			g2, g3 := s.groups[1], s.groups[2]
			states := map[*simGroup][][]byte{g2: {g2.save()}, g3: {g3.save()}}
			s.setOnStep(func(g *simGroup, op shard.Op) {
				if op != shard.Learn {
					states[g] = append(states[g], g.save())
				}
			})
			for round, owner := range []string{"g3", "g2"} {
				s.change(api.GroupChange{Op: api.PinSlots, Name: owner, Slots: slotOf("tag")})
				s.eventually(s.balanced)
				write(round + 1)
			}
			s.setOnStep(func(g *simGroup, op shard.Op) {
				if op != shard.Configure && s.rand.IntN(12) == 0 {
					g.elect()
				}
			})
			lost, oldest := [][]*simGroup{{g2}, {g2, g3}, {g3, g2}}[seed%3], 0
			if len(lost) == 1 {
				oldest = 1
			}
			for _, g := range lost {
				g.setDown(true)
			}
			hasKeys := len(lost) == 1
			for _, g := range lost {
				s.recoverFrom(g, states[g][s.intN(len(states[g]))])
				hasKeys = hasKeys || s.group(g.name).Machine.Bytes() > 0
			}
			s.lossy.Store(true)
			s.eventually(func() error { return want(s.group("g2").state().Access(slotOf("tag").First), shard.Served) })
			s.eventually(s.balanced)
			last, _ := s.do("GET", fmt.Sprint("{tag}", keys-1))
			round := int(last[len(last)-1] - '0')
			if hasKeys && (last == "$-1" || round < oldest) {
				t.Fatalf("seed %d: the last key has %d bytes from round %d, want round %d or later", seed, len(last), round, oldest)
			}
			for i := range keys {
				if got, _ := s.do("GET", fmt.Sprint("{tag}", i)); i == round && got != "$-1" || i != round && got != last {
					t.Fatalf("seed %d: key %d is not from round %d", seed, i, round)
				}
			}
		})
	}
}

// replayWithout returns a function that saves the state which g's log has reached without a revision of the directory,
// as after raftkv recover --skip.
func (g *simGroup) replayWithout(revision uint64) (save func() []byte) {
	g.sim.mu.Lock()
	defer g.sim.mu.Unlock()
	replay := &simGroup{sim: g.sim, Coordinator: New(Config{Machine: fsm.New()})}
	if err := replay.Machine.Restore(bytes.NewReader(g.save())); err != nil {
		g.sim.t.Fatal(err)
	}
	g.onApply = func(at fsm.Position, b *entry.Batch) {
		for i, cmd := range b.Proposals[0].Commands {
			switch step, err := shard.ParseStep(cmd.Args); {
			case err != nil:
			case step.Map.Revision == revision:
				return
			case step.Op == shard.Expect && g.state().In != nil && g.state().In.ID == step.Move.ID: // as package offline does
				step.Move.Revision = 0
				b.Proposals[0].Commands[i] = step.Command()
			}
		}
		replay.Machine.Apply(at, b, nil)
	}
	return replay.save
}

// Later revisions amend the plan that the recovered group has without the omitted one. The groups must still agree on
// one plan and one owner for each slot. Only the home group's recovery can undo a change to the plan.
func TestRecoveryOmitsRevision(t *testing.T) {
	for name, wantPinned := range map[string]bool{shard.Home: false, "g2": true, "g3": true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1)
			s.preset(3)
			s.eventually(s.balanced)
			lost, keys := s.group(name), []string{"b", "f"} // in slots of the home group
			save := lost.replayWithout(lost.state().Revision + 1)
			for _, key := range keys {
				s.do("SET", key, "old")
				s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: slotOf(key)})
				s.eventually(s.balanced)
			}
			for _, key := range keys {
				s.do("SET", key, "new")
			}
			lost.setDown(true)
			s.recoverFrom(lost, save())
			s.eventually(func() error { return want(s.group(name).state().Status, shard.Active) })
			s.eventually(s.balanced)
			plan := s.group(shard.Home).state().Plan
			if got := plan.At(slotOf(keys[0]).First).Pinned; got != wantPinned || !plan.At(slotOf(keys[1]).First).Pinned {
				t.Errorf("%s: got the plan %v; want the second slot pinned, and the first: %v", name, plan, wantPinned)
			}
			for _, other := range []string{"g2", "g3"} {
				if got := s.group(other).state().Plan; !got.Equal(plan) {
					t.Errorf("%s: group %s has the plan %v, want %v", name, other, got, plan)
				}
			}
			for _, key := range keys {
				if got, _ := s.do("GET", key); !strings.HasSuffix(got, "new") {
					t.Errorf("%s: got %q for key %s, want the last write", name, got, key)
				}
			}
		})
	}
}

func (s *sim) setOnStep(fn func(*simGroup, shard.Op)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onStep = fn
}

func TestCopyIsKeptWhileItsOwnerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home := s.groups[0]
		home.set(system.MoveRetention, 20)
		s.do("SET", "foo", "v")
		g2 := s.add("g2")
		s.eventually(s.balanced)
		time.Sleep(15 * time.Second)
		g2.setDown(true)
		if time.Sleep(time.Minute); home.Machine.Bytes() == 0 {
			t.Error("the copy was released")
		}
		g2.setDown(false)
		s.eventually(func() error { return want(home.Machine.Bytes()+int64(len(home.state().Kept)), 0) })
	})
}

func TestFullDiskReleasesCopyOnceItsOwnerIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home := s.groups[0]
		home.set(system.MoveRetention, 86400)
		s.do("SET", "foo", "v")
		g2 := s.add("g2")
		s.eventually(s.balanced)
		g2.setDown(true)
		home.diskFull.Store(true)
		if time.Sleep(time.Minute); home.Machine.Bytes() == 0 {
			t.Error("the copy was released while its owner was down")
		}
		g2.setDown(false)
		s.eventually(func() error { return want(home.Machine.Bytes()+int64(len(home.state().Kept)), 0) })
	})
}
