package fsm

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// promote replaces r's Machine with a promoted one that has been through a snapshot.
func (r *rig) promote(uuid string, pending ...system.OldMember) {
	r.t.Helper()
	m := r.m.Detach()
	if err := m.Promote(uuid, []system.Member{{ID: "n1"}}, system.Promotion{Index: m.Applied().Index, Pending: pending}, false); err != nil {
		r.t.Fatal(err)
	}
	var buf bytes.Buffer
	if _, err := m.Snapshot().WriteValidated(&buf); err != nil {
		r.t.Fatal(err)
	}
	r.m = New()
	if err := r.m.Restore(&buf); err != nil {
		r.t.Fatal(err)
	}
	if r.m.Digest() != m.Digest() {
		r.t.Error("the promoted state changes when it is loaded")
	}
	r.index = r.m.Applied().Index
}

// A promotion keeps the hash key, also through another promotion and when groups are added.
func TestPromoteKeepsHashKey(t *testing.T) {
	r := newRig(t)
	r.do("MSET a 1 b 2", "HSET h f v")
	key, index := r.m.status.load().system.HashKey(), r.m.Applied().Index
	r.promote("second")
	r.promote("third")
	r.system(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}))
	step := shard.Step{Op: shard.Configure, Map: shard.Initial("third").Map}
	step.Map.Revision++
	r.system(step.Command())
	if s := r.m.status.load().system; s.Shards() == nil || s.HashKey() != key {
		t.Errorf("got shards %v and hash key %x, want %x", s.Shards(), s.HashKey(), key)
	}
	if got := r.m.Applied().Index; got < index+2*promotionGap {
		t.Errorf("index %d became %d", index, got)
	}
	r.want("keys", r.do("GET a", "HGET h f"), "$1 1 $1 v")
}

// Notices last until they are done, even through another promotion, but not through a recovery.
func TestPendingNotices(t *testing.T) {
	r := newRig(t)
	a, b := system.OldMember{ID: "n2", Cluster: "first"}, system.OldMember{ID: "n2", Cluster: "second"}
	r.promote("second", a)
	r.promote("third", b)
	r.apply(entry.Proposal{System: true, Commands: []entry.Command{system.NoticeDone(b), system.NoticeDone(b)}})
	if got := r.m.Promotion().Pending; len(got) != 1 || got[0] != a {
		t.Errorf("got %v, want %v", got, a)
	}
	if err := r.m.Rebootstrap("rehearsal", nil); err != nil || r.m.Promotion() != nil {
		t.Errorf("after Rebootstrap: got %v and %v, want no promotion", r.m.Promotion(), err)
	}
}

func TestPromoteNeedsVersion(t *testing.T) {
	if err := oldRig(t).m.Promote("second", nil, system.Promotion{}, false); err == nil {
		t.Error("a cluster at version 1 was promoted")
	}
}

func TestSkipLostTokens(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.FENCE SET a 1")
	logTime := r.m.Now() * 1000
	for _, tt := range []struct{ now, want int64 }{{0, logTime}, {2 * logTime, 2 * logTime}, {0, 2*logTime + 1}} {
		if r.m.SkipLostTokens(tt.now); r.m.replies.LastFence() != uint64(tt.want) {
			t.Errorf("at %d: got %d, want %d", tt.now, r.m.replies.LastFence(), tt.want)
		}
	}
}
