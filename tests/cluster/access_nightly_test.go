//go:build nightly

package cluster

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Every node reports a key as used, whichever node served the access.
func testAccessStatisticsAreClusterWide(t *testing.T, c *proc.Cluster) {
	const dumpOfTen = "\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb"
	leader, follower := c.Leader(), c.Follower()
	uses := map[string][]any{
		"got":      {"GET", "got"},
		"scripted": {"EVALSHA_RO", leader.MustDo("SCRIPT", "LOAD", "return redis.call('GET','scripted')"), 0},
		"weight:a": {"SORT_RO", "names", "BY", "weight:*"},
	}
	leader.MustDo("RPUSH", "names", "a")
	restore := func() {
		for _, key := range []string{"got", "scripted", "weight:a", "unused"} {
			leader.MustDo("RESTORE", key, 0, dumpOfTen, "REPLACE", "IDLETIME", 100_000)
		}
		for _, n := range c.Nodes {
			n.MustDo("DBSIZE") // waits until n has applied the writes
		}
	}
	restore()
	for _, use := range uses {
		follower.MustDo(use...)
	}
	for _, n := range c.Nodes {
		for key := range uses {
			if idle := n.MustDo("OBJECT", "IDLETIME", key).(int64); idle > 1000 {
				t.Errorf("%s: %s was idle for %d s after a follower read it", n.ID, key, idle)
			}
		}
		if idle := n.MustDo("OBJECT", "IDLETIME", "unused").(int64); idle < 100_000 {
			t.Errorf("%s: the unused key was idle for %d s, want 100000", n.ID, idle)
		}
	}

	leader.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory-samples", 64)
	restore()
	for i := range 20 {
		leader.MustDo("EVAL", "redis.call('SETRANGE',KEYS[1],9999,'x') return redis.call('RESTORE',KEYS[1],0,redis.call('DUMP',KEYS[1]),'REPLACE','IDLETIME',50000)", 1, fmt.Sprint("filler", i))
	}
	for _, use := range uses {
		follower.MustDo(use...)
	}
	follower.MustDo("SET", "flush", 1) // a follower sends its accesses ahead of a write
	leader.MustDo("CONFIG", "SET", "maxmemory", "100kb")
	leader.MustDo("SET", "more", 1)
	if kept, unused := leader.MustDo("EXISTS", "got", "scripted", "weight:a"), leader.MustDo("EXISTS", "unused"); kept != int64(3) || unused != int64(0) {
		t.Errorf("eviction kept %v of the 3 keys that a follower read, and %v unused keys", kept, unused)
	}
}
