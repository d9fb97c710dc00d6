package fsm

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// coldHashes stores cold hashes of 500 kB with the fields a, b and body.
func coldHashes(r *rig, keys int) {
	for _, line := range forKeys(keys, "HSET h%d a 1 b 2 body "+strings.Repeat("v", 500_000)) {
		r.do(line)
	}
	spillAll(r.m)
}

func forKeys(keys int, format string) (lines []string) {
	for i := range keys {
		lines = append(lines, fmt.Sprintf(format, i))
	}
	return lines
}

func TestOneEntryThawsLittle(t *testing.T) {
	const keys, limit = 40, 10 << 20
	r, _ := newColdRig(t)
	r.do("FT.CREATE docs SCHEMA a TAG")
	coldHashes(r, keys)
	for name, p := range map[string]entry.Proposal{
		"a pipeline":    pipelineOf(forKeys(keys, "HPEXPIRE h%d 1000 FIELDS 1 a")...),
		"a transaction": execOf(forKeys(keys, "HDEL h%d b")...),
	} {
		if r.within(r.withRoom(2<<20), p); r.m.HotBytes() > limit {
			t.Errorf("%d bytes in memory after %s", r.m.HotBytes(), name)
		}
	}
	r.now += 2000
	for due := true; due; _, due = r.m.NextDue() {
		if r.apply(); r.m.HotBytes() > limit {
			t.Fatalf("%d bytes in memory during expiry", r.m.HotBytes())
		}
	}
	if spillAll(r.m); r.m.TieringStats().Keys != keys {
		t.Errorf("%d keys are cold, want %d", r.m.TieringStats().Keys, keys)
	}
	r.want("HLEN", r.do("HLEN h39"), ":1")
}

func TestIndexedDocumentsGoColdLast(t *testing.T) {
	const documents, others = 40, 20
	r, _ := newColdRig(t)
	r.m.tiering.Budget = 3 << 20
	r.m.spiller.SetCapacity(100 << 20)
	r.do("FT.CREATE docs PREFIX 1 h SCHEMA a TAG")
	coldHashes(r, documents)
	for _, line := range forKeys(others, "SETRANGE s%d 500000 x") {
		r.do(line)
	}
	if spillAll(r.m); r.m.TieringStats().Keys < others-2 || r.m.HotBytes() < documents*500_000 {
		t.Errorf("with room: %d keys are cold and %d bytes hot, want only the strings to be cold", r.m.TieringStats().Keys, r.m.HotBytes())
	}
	const capacity = 16e6
	r.m.spiller.SetCapacity(capacity)
	if spillAll(r.m); r.m.HotBytes() > capacity-capacity/16 || r.m.HotBytes() < capacity*3/4 {
		t.Errorf("without room: %d bytes are hot, want a little below %d", r.m.HotBytes(), int(capacity))
	}
}

func TestThawLimit(t *testing.T) {
	const refused = "-" + string(dispatch.ErrNoThaw)
	for _, tt := range []struct {
		name string
		thaw int64
		p    entry.Proposal
		want string
		cut  entry.Cut
	}{
		{"no room", 1, pipelineOf("HDEL h0 a", "EXPIRE h0 100", "DEL h1", "SET h2 v"), refused + " :1 :1 +OK", entry.Cut{}},
		{"deferred", 2e6, pipelineOf("HDEL h0 a", "HDEL h0 b", "HDEL h1 a", "HDEL h2 a"), ":1 :1 :1", entry.Cut{Set: true, Command: 3}},
		{"transaction", 2e6, execOf(forKeys(5, "HDEL h%d a")...), aborted(dispatch.ErrNoThaw), entry.Cut{}},
		{"deletions", 1, execOf("DEL h0", "DEL h1"), "*2 :1 :1", entry.Cut{}},
		{"script", 1, pipelineOf("EVAL return(redis.pcall('HDEL','h0','a')) 0"), "-ERR script needs more memory", entry.Cut{}},
	} {
		r, _ := newColdRig(t)
		coldHashes(r, 5)
		limits := r.withRoom(100e6)
		limits.Thaw = tt.thaw
		if got, cut := r.within(limits, tt.p); !strings.HasPrefix(got[0], tt.want) || cut != tt.cut {
			t.Errorf("%s: got %q and %+v, want %q and %+v", tt.name, got, cut, tt.want, tt.cut)
		}
	}
}

func TestExpiryDuringASpill(t *testing.T) {
	r, _ := newColdRig(t)
	r.m.tiering.Budget = 1 << 30
	r.do("HSET h a 1 body " + strings.Repeat("v", 5000))
	r.do("HPEXPIRE h 10 FIELDS 1 a")
	pass := keyspace.Spill{MaxVersion: r.m.keys.Counter()}
	pass.Collect(r.m.keys)
	if err := pass.Store(); err != nil || !pass.Pending() {
		t.Fatalf("nothing was stored: %v", err)
	}
	r.now += 100
	r.apply()
	want := r.m.Digest()
	if pass.Swap(r.m.keys); r.m.Digest() != want {
		t.Error("the removed field is back")
	}
}

type fullHeap struct{}

func (fullHeap) Claim(int64) bool { return false }
func (fullHeap) Unclaim(int64)    {}

func TestThawWithoutMemoryOrDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, store := newColdRig(t)
		coldHashes(r, 30)
		var exhausted error
		cfg := r.m.tiering
		cfg.Heap, cfg.Room, cfg.Exhausted = fullHeap{}, func() int64 { return 0 }, func(err error) { exhausted = err }
		if r.apply(pipelineOf(forKeys(30, "HDEL h%d a")...)); exhausted != nil || r.m.HotBytes() > 5<<20 {
			t.Errorf("with a reserve on the disk: %d bytes in memory, %v", r.m.HotBytes(), exhausted)
		}
		store.full = true
		if r.apply(pipelineOf(forKeys(30, "HDEL h%d b")...)); exhausted == nil {
			t.Error("the node did not give up")
		}
	})
}

func TestGrowthWaitsForTheSpilling(t *testing.T) {
	r, _ := newColdRig(t)
	coldHashes(r, 1)
	for left := forKeys(60, "COPY h0 copy%d"); len(left) > 0; {
		replies, cut := r.within(r.withRoom(8<<20), pipelineOf(left...))
		if strings.Contains(replies[0], "OOM") || cut.Set && cut.Command == 0 {
			t.Fatalf("with %d commands left: got %.200q and %+v", len(left), replies, cut)
		}
		if left = left[cut.Command:]; !cut.Set {
			break
		}
	}
	r.want("DBSIZE", r.do("DBSIZE"), ":61")
}

func TestWritersWaitBeforeTheNodeIsFull(t *testing.T) {
	const capacity = 6 << 20
	r, _ := newColdRig(t)
	r.m.tiering.Budget = capacity
	r.m.spiller.SetCapacity(capacity)
	for i := range 200 {
		if r.do(fmt.Sprintf("SETRANGE k%d 100000 x", i)); r.m.HotBytes() > capacity {
			t.Fatalf("%d bytes in memory after %d keys", r.m.HotBytes(), i)
		}
	}
}
