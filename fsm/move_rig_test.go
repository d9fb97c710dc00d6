package fsm

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// moveRig is a sharded cluster without Raft. Its groups share the wall clock, but their log times differ.
type moveRig struct {
	t      *testing.T
	wall   int64
	seed   uint64 // the ID of every batch
	groups []*moveGroup
	moves  uint64
}

// moveGroup is a leader and a follower.
type moveGroup struct {
	*moveRig
	name     string // also its UUID
	m        *Machine
	follower follower
	at       Position
	ahead    int64 // log time minus wall-clock time
	budget   entry.Limits
}

// newMoveRig returns three groups. The first has all slots.
func newMoveRig(t *testing.T) *moveRig {
	r := &moveRig{t: t, wall: start}
	r.groups = []*moveGroup{r.newGroup(shard.Home, 70_000), r.newGroup("b", -3_600_000), r.newGroup("c", 86_400_000)}
	m := shard.Initial(shard.Home).Map
	m.Revision++
	for _, g := range r.groups {
		m.Put(shard.Group{Name: g.name, ID: g.name})
	}
	r.groups[0].mustStep(shard.Step{Op: shard.Configure, Map: m})
	for _, g := range r.groups[1:] {
		g.mustStep(shard.Step{Op: shard.Await, Name: g.name})
		g.mustStep(shard.Step{Op: shard.Enroll, Map: m})
	}
	return r
}

func (r *moveRig) newGroup(name string, ahead int64) *moveGroup {
	g := &moveGroup{moveRig: r, name: name, m: New(), follower: follower{Machine: New()}, at: Position{Term: 1}, ahead: ahead}
	g.system(system.ClusterInit(name), system.ClusterVersion(feature.Newest))
	g.system(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}))
	return g
}

// apply applies an entry to both replicas and returns all replies.
func (g *moveGroup) apply(ps ...entry.Proposal) string {
	g.at.Index++
	b := &entry.Batch{Version: feature.Newest, ID: g.seed, Now: g.wall + g.ahead, WallOffset: -g.ahead, Budget: g.budget, Proposals: ps}
	g.follower.apply(g.t, g.at, entry.Append(nil, b))
	w, writers := resp.NewWriter(2, nil), make([]*resp.Writer, len(ps))
	for i := range writers {
		writers[i] = w
	}
	g.m.Apply(g.at, b, writers)
	return short(w)
}

func (g *moveGroup) do(lines ...string) string { return g.doIn(0, lines...) }

func (g *moveGroup) doIn(db int, lines ...string) string {
	return g.apply(entry.Proposal{DB: db, Commands: writes(lines...)})
}

// read runs commands on a mirror of the keyspace, without a log entry.
func (g *moveGroup) read(db int, lines ...string) string {
	g.t.Helper()
	w := resp.NewWriter(2, nil)
	if err := g.m.Read(&entry.Proposal{DB: db, Commands: writes(lines...)}, g.m.Now(), w); err != nil {
		g.t.Fatalf("%q: %v", lines, err)
	}
	return short(w)
}

func (g *moveGroup) keyNames(db int) (names []string) {
	g.m.keys.View(db, keyspace.Instant{Logged: g.m.Now(), Now: g.m.Now()}).Each(func(e keyspace.Entry) bool {
		names = append(names, string(e.Key()))
		return true
	})
	return names
}

func (g *moveGroup) system(cmds ...entry.Command) string {
	return g.apply(entry.Proposal{System: true, Commands: cmds})
}

func (g *moveGroup) mustStep(step shard.Step) {
	g.t.Helper()
	if got := g.system(step.Command()); got != "+OK" {
		g.t.Fatalf("%s in group %s: %s", step.Op, g.name, got)
	}
}

// restart checks that the replicas are equal, and restores the follower from its snapshot.
func (g *moveGroup) restart() {
	g.t.Helper()
	if fresh := restartFollower(g.t, g.m, g.follower.Machine); g.at.Index%2 == 0 {
		g.follower.Machine = fresh
	} else {
		g.follower.Replace(fresh)
	}
}

func (g *moveGroup) restoreLeader() {
	g.t.Helper()
	if err := g.m.Restore(bytes.NewReader(stream(g.t, g.m))); err != nil {
		g.t.Fatal(err)
	}
}

// idle logs empty entries as an idle leader does, and returns their number.
func (g *moveGroup) idle() (entries int) {
	for entries = 1; entries < 1000; entries++ {
		g.apply()
		if due, ok := g.m.NextDue(); !ok || due > g.m.Now() {
			return entries
		}
	}
	g.t.Fatalf("group %s never becomes idle", g.name)
	return 0
}

func (g *moveGroup) release(slots shard.Range) {
	g.mustStep(shard.Step{Op: shard.Release, Move: shard.Move{Slots: slots}})
}

// slotMove is a move in progress.
type slotMove struct {
	shard.Move
	from, to *moveGroup
	keys     shard.Stream
	seq      uint64
}

func (g *moveGroup) open(to *moveGroup, slots shard.Range) *slotMove {
	g.t.Helper()
	g.moves++
	to.pull()
	g.mustStep(shard.Step{Op: shard.Open, Move: shard.Move{ID: g.moves, Slots: slots, Target: to.name}})
	out := g.m.Shards().Out
	to.release(slots)
	to.idle()
	to.mustStep(shard.Step{Op: shard.Expect, Move: out.Move, Stamp: out.Stamp})
	v := &slotMove{Move: out.Move, from: g, to: to, keys: g.m.ExportKeys(slots)}
	g.t.Cleanup(v.keys.Close)
	return v
}

// copy sends one payload and returns it.
func (v *slotMove) copy(limit int) []byte {
	pending := v.keys.Pending()
	payload := v.copyDuringWrites(limit)
	if pending == 0 && len(payload) > 0 {
		v.to.t.Fatalf("Next(%d) = %d bytes, with none pending", limit, len(payload))
	}
	return payload
}

// copyDuringWrites is copy without the check of Pending, which a concurrent write may outdate.
func (v *slotMove) copyDuringWrites(limit int) []byte {
	payload, err := v.keys.Next(limit)
	if err != nil || len(payload) > limit {
		v.to.t.Fatalf("Next(%d) = %d bytes, %v", limit, len(payload), err)
	}
	v.seq++
	v.to.mustStep(shard.Step{Op: shard.Copy, Move: v.Move, Seq: v.seq, Keys: payload})
	return payload
}

func (v *slotMove) catchUp() {
	for len(v.copy(256<<10)) > 0 {
	}
}

func (v *slotMove) freeze() { v.from.mustStep(shard.Step{Op: shard.Freeze, Move: v.Move}) }

func (v *slotMove) seal() {
	v.catchUp()
	v.keys.Close()
	v.to.mustStep(shard.Step{Op: shard.Seal, Move: v.Move, Seq: v.seq + 1})
}

func (v *slotMove) give() { v.from.mustStep(shard.Step{Op: shard.Give, Move: v.Move}) }

func (v *slotMove) take() {
	v.to.mustStep(shard.Step{Op: shard.Take, Move: v.Move, Stamp: v.from.m.Shards().Out.Stamp})
	v.from.mustStep(shard.Step{Op: shard.Done, Move: v.Move})
}

func (v *slotMove) finish() {
	v.freeze()
	v.seal()
	v.give()
	v.take()
}

func (v *slotMove) cancel() {
	v.keys.Close()
	v.from.mustStep(shard.Step{Op: shard.Cancel, Move: v.Move})
	v.to.mustStep(shard.Step{Op: shard.Drop, Move: v.Move})
}

// slotsOfTag returns the quarter of all slots that holds a hash tag. The tags a to d lie in different quarters.
func slotsOfTag(tag string) shard.Range {
	const quarter = resp.Slots / 4
	first := resp.Slot(tag) / quarter * quarter
	return shard.Range{First: first, Last: first + quarter - 1}
}
