package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// copyToOwnerOfB copies the keys {a} to a group that owns the keys {b}.
func copyToOwnerOfB(t *testing.T) *slotMove {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.open(to, slotsOfTag("b")).finish()
	from.repeat(20_000, "SET {a}%d v")
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	return v
}

func TestHiddenKeysGiveWayToWrites(t *testing.T) {
	for name, hide := range map[string]func(*slotMove) (g *moveGroup, key string){
		"arriving": func(v *slotMove) (*moveGroup, string) { return v.to, "{b}" },
		"canceled": func(v *slotMove) (*moveGroup, string) { v.cancel(); return v.to, "{b}" },
		"kept":     func(v *slotMove) (*moveGroup, string) { v.finish(); return v.from, "{c}" },
	} {
		g, key := hide(copyToOwnerOfB(t))
		if !g.m.HidesKeys() {
			t.Errorf("%s: HidesKeys = false", name)
		}
		g.budget = entry.Limits{Steps: 1 << 20, MaxMemory: 1000, Threshold: 1000}
		got := ""
		for i := 0; i < 10 && got == ""; i++ { // a deferred command has no reply
			got = g.do("SET " + key + " " + strings.Repeat("v", 2000))
			g.restart()
		}
		if next := g.do("SET " + key + " v"); got != "+OK" || !strings.HasPrefix(next, "-OOM") {
			t.Errorf("%s: got %q and then %q, want OK and then OOM", name, got, next)
		}
	}
}

func TestArrivingKeysRaiseTheLimitOfTheirEntry(t *testing.T) {
	v := copyToOwnerOfB(t)
	if got := v.to.m.ArrivingBytes(); got != v.to.m.Bytes() {
		t.Errorf("ArrivingBytes = %d, want %d", got, v.to.m.Bytes())
	}
	v.from.do("SETRANGE {a} 100000 x")
	payload, _ := v.keys.Next(1 << 20)
	step, limit := shard.Step{Op: shard.Copy, Move: v.Move, Seq: v.seq + 1, Keys: payload}, v.to.m.Bytes()+1000
	v.to.budget = entry.Limits{Steps: 1 << 20, MaxMemory: limit, Threshold: limit}
	got := v.to.apply(entry.Proposal{System: true, Commands: []entry.Command{step.Command()}}, entry.Proposal{Commands: writes("SET {b} v")})
	if got != "+OK +OK" || v.to.m.Shards().In == nil {
		t.Errorf("got %q, with the move %v", got, v.to.m.Shards().In)
	}
}

func TestUndoneFlushRevealsNoKeys(t *testing.T) {
	v := copyToOwnerOfB(t)
	g := v.to
	g.system(system.SettingsSet(system.Value{Name: system.TransactionMaxSteps, N: 1}))
	g.budget = entry.Limits{Steps: 1 << 20}
	if got := g.apply(entry.Proposal{Atomic: true, Commands: writes("FLUSHALL", "FLUSHALL", "FLUSHALL")}); !strings.Contains(got, system.TransactionMaxSteps) {
		t.Fatalf("got %q, want the transaction to exceed its limit", got)
	}
	if got := g.read(0, "DBSIZE"); got != ":0" {
		t.Errorf("DBSIZE = %s, want 0", got)
	}
	if g.idle(); g.m.Bytes() != 0 {
		t.Errorf("%d bytes are left", g.m.Bytes())
	}
}

func TestFlushForgetsKeptCopies(t *testing.T) {
	v := copyToOwnerOfB(t)
	v.finish()
	if v.from.do("FLUSHALL"); len(v.from.m.Shards().Kept) > 0 {
		t.Errorf("the group still offers %v", v.from.m.Shards().Kept)
	}
}
