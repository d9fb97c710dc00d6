package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/local"
	"github.com/raftkv/raftkv/fsm/system"
)

// transferRig is a home group that owns all slots, and knows the group g2.
type transferRig struct{ *rig }

func newTransferRig(t *testing.T) transferRig {
	r := transferRig{newRig(t)}
	r.system(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}))
	step := shard.Step{Op: shard.Configure, Map: shard.Initial("test").Map}
	step.Map.Revision = 1
	step.Map.Put(shard.Group{Name: "g2", ID: "other"})
	r.want("CONFIGURE", r.system(step.Command()), "+OK")
	return r
}

// advance applies steps of a move, and returns the last reply.
func (r transferRig) advance(m shard.Move, ops ...shard.Op) (reply string) {
	for _, op := range ops {
		step := shard.Step{Op: op, Move: m, Seq: 1, Stamp: shard.Stamp{Now: r.now, Wall: r.now}}
		reply = r.system(step.Command())
	}
	return reply
}

// moveOfUpperHalf moves the key a, but not b.
var moveOfUpperHalf = shard.Move{ID: 1 << 63, Slots: shard.Range{First: 8192, Last: 16383}, Target: "g2"}

func TestImportsAndMovesExcludeEachOther(t *testing.T) {
	r, move := newTransferRig(t), moveOfUpperHalf
	has := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Fatalf("got %q, want it to contain %q", got, want)
		}
	}
	const open = "RAFT.IMPORT OPEN i me SHARED"
	has(r.advance(move, shard.Open, shard.Freeze), "+OK")
	has(r.do(open), "0-16383")
	has(r.advance(move, shard.Give), "canceled")
	has(r.advance(move, shard.Open), "open import")

	r.now += local.ImportIdleTime
	has(r.advance(move, shard.Open, shard.Freeze), "+OK")
	has(r.step(1, "SET b 1"), "at1")
	has(r.advance(move, shard.Give), "canceled")

	r.now += local.ImportIdleTime
	has(r.advance(move, shard.Open, shard.Freeze, shard.Give), "+OK")
	has(r.do(open), "-TRYAGAIN")
	has(r.step(2, "INCR b", "SET a 1"), "-TRYAGAIN")
	has(r.advance(move, shard.Done), "+OK")
	has(r.step(2, "INCR b", "SET a 1"), "does not own slot 15495")
	has(r.step(2, "RENAME b a"), "does not own slot 15495")
	has(r.do(`RAFT.IMPORT CLEAR i me 2 "" 1 0 8192 ""`), "does not own slot 8192")
	has(r.step(2, "INCR b"), "at2")
	r.want("b", r.reads("GET b"), "$1 2")
	has(r.do(open), "0-8191")
}

func TestOnlyCommittedMovesLeaveHandovers(t *testing.T) {
	r, out := newTransferRig(t), moveOfUpperHalf
	r.m.EnableBacklog(1)
	reader, err := r.m.Backlog().Open(backlog.After(r.index), backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	in := shard.Move{ID: 2, Slots: out.Slots, Source: "g2", SourceID: "other", Target: shard.Home, Epoch: 2}
	r.advance(out, shard.Open, shard.Freeze, shard.Cancel, shard.Open, shard.Freeze, shard.Give, shard.Give, shard.Done)
	r.advance(in, shard.Expect, shard.Seal, shard.Drop, shard.Expect, shard.Seal, shard.Take, shard.Take)
	var got []backlog.Handover
	for c, _ := reader.Next(); c != nil; c, _ = reader.Next() {
		got = append(got, c.Handover())
	}
	want := []backlog.Handover{
		{Cause: backlog.Gave, Move: out.ID, First: 8192, Last: 16383, Group: "g2"},
		{Cause: backlog.Took, Move: in.ID, First: 8192, Last: 16383, Group: "g2"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
