package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
)

const unservedReply = "-" + string(resp.ErrSlotNotServed)

func upperHalfStep(op shard.Op) entry.Proposal {
	step := shard.Step{Op: op, Move: moveOfUpperHalf}
	return entry.Proposal{System: true, Commands: []entry.Command{step.Command()}}
}

func TestAccessDuringAMove(t *testing.T) {
	r := newTransferRig(t)
	for _, tt := range []struct {
		op          shard.Op
		read, write bool
	}{{shard.Open, true, true}, {shard.Freeze, true, false}, {shard.Give, false, false}, {shard.Done, false, false}} {
		r.want("step", r.advance(moveOfUpperHalf, tt.op), "+OK")
		for name, p := range map[string]entry.Proposal{
			"read":        {Commands: []entry.Command{{Args: words("GET a"), Read: true}}},
			"write":       {Commands: writes("SET a 1")},
			"prefix":      {Commands: writes("RAFT.FENCE SET a 1")},
			"script":      {Commands: writes("EVAL return(1) 1 a")},
			"blocking":    {Commands: writes("BLPOP {a}list 0"), Waits: true},
			"transaction": {Commands: writes("SCRIPT LOAD return(1)", "SET a 1"), Atomic: true},
			"watch":       {Commands: writes("EVAL return(1) 0"), Atomic: true, Watches: r.watch(0, "a")},
		} {
			served := tt.write || tt.read && name == "read"
			if reply := r.apply(p)[0]; p.Unserved() == served || (reply == unservedReply) == served {
				t.Errorf("%s after %s: got %q and Unserved = %v", name, tt.op, reply, p.Unserved())
			}
		}
		large := &entry.Proposal{Commands: writes("SET b 1", "SET a 1")}
		last := chunk.Split(large, r.index, feature.Newest).Next(1 << 20)
		part := last.Proposal()
		part.Whole = large
		if r.apply(part); large.Commands[0].Unserved || large.Commands[1].Unserved == tt.write {
			t.Errorf("chunked proposal after %s: got %+v", tt.op, large.Commands)
		}
		if reply, err := r.read(r.now, "GET b", "GET a"); errors.Is(err, ErrUnserved) == tt.read || (reply == "") == tt.read {
			t.Errorf("Read after %s: got %q, %v", tt.op, reply, err)
		}
	}
}

func TestRefusalLastsUntilTheEndOfTheEntry(t *testing.T) {
	r := newTransferRig(t)
	once := "RAFT.IDEMPOTENT request INCR a"
	r.advance(moveOfUpperHalf, shard.Open)
	got := r.apply(upperHalfStep(shard.Freeze), entry.Proposal{Commands: writes(once)},
		upperHalfStep(shard.Cancel), entry.Proposal{Commands: writes("INCR a", "INCR b")})
	r.want("frozen", got[1], unservedReply)
	r.want("canceled", got[3], unservedReply+" :1")
	r.want("the refusal is not stored", r.do(once), "*2 :0 :1")
}

func TestFlushAbortsAMoveOrWaits(t *testing.T) {
	for _, p := range []entry.Proposal{
		{Commands: writes("FLUSHALL")}, {Commands: writes("RAFT.FENCE FLUSHDB")}, {Commands: writes("SET b 1", "FLUSHDB"), Atomic: true},
	} {
		r := newTransferRig(t)
		r.advance(moveOfUpperHalf, shard.Open, shard.Freeze)
		if reply := r.apply(p); r.m.Shards().Out != nil {
			t.Errorf("%q replied %q and did not abort the move", p.Commands[0].Args, reply)
		}
		r.advance(moveOfUpperHalf, shard.Open, shard.Freeze, shard.Give)
		r.want("while committing", r.apply(p)[0], unservedReply)
	}
}

func TestWatchNoticesThatTheSlotWasAway(t *testing.T) {
	r := newTransferRig(t)
	exec := entry.Proposal{Atomic: true, Watches: r.watch(0, "a"), Commands: writes("SET a 1")}
	r.advance(moveOfUpperHalf, shard.Open, shard.Freeze, shard.Give, shard.Done)
	back := shard.Move{ID: 2, Slots: moveOfUpperHalf.Slots, Source: "g2", SourceID: "other", Target: shard.Home, Epoch: 2}
	r.want("TAKE", r.advance(back, shard.Expect, shard.Seal, shard.Take), "+OK")
	r.want("old watch", r.apply(exec)[0], "*-1")
	exec.Watches = r.watch(0, "a")
	r.want("new watch", r.apply(exec)[0], "*1 +OK")
}

func TestMachineRefusesSeveralSlots(t *testing.T) {
	r, want := newTransferRig(t), "-"+string(resp.ErrCrossSlot)
	r.want("write", r.do("MSET a 1 b 2"), want)
	r.want("watch", r.apply(entry.Proposal{Atomic: true, Watches: r.watch(0, "a"), Commands: writes("SET b 1")})[0], want)
	got, _ := r.read(r.now, "MGET a b")
	r.want("read", got, want)
	// Other replicas do not see the read, so it must not stop the write.
	mixed := append(writes("SET b 1"), entry.Command{Args: words("GET a"), Read: true})
	r.advance(moveOfUpperHalf, shard.Open, shard.Freeze, shard.Give)
	r.want("transaction", r.apply(entry.Proposal{Atomic: true, Commands: mixed})[0], "*2 +OK "+unservedReply)
}

// A new write without keys needs a rule in spec.Scope, or it could change slots that the group does not own.
func TestWritesWithoutKeys(t *testing.T) {
	var got []string
	for _, c := range table().All() {
		for _, c := range append(slices.Clip(c.Sub), c.Command) {
			if c.Write != nil && !c.HasKeys() && c.Prefixes == nil { // see TestGroupsShareIndexes
				got = append(got, c.Name)
			}
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != "FLUSHALL FLUSHDB SWAPDB" {
		t.Errorf("got %v", got)
	}
}

func TestSlotCheckDoesNotAllocate(t *testing.T) {
	var f dispatch.Finder
	f.Use(table())
	g, cmds := guard.New(&f, newTransferRig(t).m.status.load().system), writes("SET a 1")
	if n := testing.AllocsPerRun(100, func() { g.Refuses(cmds, nil, nil) }); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}
