package fsm

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// victim returns a key as the leader would choose it now.
func (r *rig) victim(db int, key string) (v evict.Victim) {
	r.t.Helper()
	r.m.WithCandidates(func(c *evict.Candidates) {
		found, ok := c.Find(db, []byte(key))
		if !ok {
			r.t.Fatalf("no key %s", key)
		}
		v = found.Victim
		v.Key = bytes.Clone(v.Key)
	})
	return v
}

// EVICT removes the chosen keys on every replica, except those written since.
func TestEvict(t *testing.T) {
	r := newRig(t)
	r.do("MSET a 1 b 2 c 3 d 4")
	r.doIn(5, "SADD a x", "SET b 2")
	r.do("SET brief 1 PX 10")
	victims := []evict.Victim{r.victim(0, "a"), r.victim(0, "b"), r.victim(5, "a"), r.victim(0, "brief"), r.victim(0, "c")}
	r.do("APPEND b 2", "DEL c", "SET c 5")

	r.system(notifyAbout("Ee"))
	clientsGet := notified(t, r.m)
	var removed []string
	stop := r.m.Listen(func(events []Event) {
		for _, e := range events {
			if e.Kind == Removed {
				removed = append(removed, string(e.Key))
			}
		}
	})
	defer stop()
	other := &rig{t: t, m: r.copy(), index: r.index, now: r.now}
	for _, one := range []*rig{r, other} {
		one.want("evict", one.apply(evict.Proposal(victims))[0], "+OK")
		one.want("again", one.apply(evict.Proposal(victims))[0], "+OK")
		one.want("what is left", one.do("MGET a b c d", "DBSIZE"), "*4 $-1 $2 22 $1 5 $1 4 :3")
		one.want("another database", one.doIn(5, "EXISTS a", "GET b"), ":0 $1 2")
		if got := one.m.Stats().Evicted; got != 3 {
			t.Errorf("%d keys were evicted, want 3", got)
		}
	}
	if !bytes.Equal(stream(t, r.m), stream(t, other.m)) {
		t.Error("two nodes have different states")
	}
	clientsGet("notifications", "evicted a@0 by 0, evicted a@5 by 0, evicted brief@0 by 0")
	if len(removed) != 3 {
		t.Errorf("removal events: %q", removed)
	}
}

// Older binaries do not know EVICT.
func TestEvictNeedsItsVersion(t *testing.T) {
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.Eviction-1))
	r.do("SET a 1")
	p := evict.Proposal([]evict.Victim{r.victim(0, "a")})
	if r.m.CheckSupported(p.Commands[0].Args) == nil {
		t.Error("CheckSupported accepted the command")
	}
	r.want("evict", r.apply(entry.Proposal{System: true, Commands: p.Commands})[0], `-ERR unknown system command "EVICT" of 3 words`)
	r.want("the key", r.do("GET a"), "$1 1")
}
