package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func wantSetting(t *testing.T, n *proc.Node, name, want string) {
	t.Helper()
	if got, err := n.Client().ConfigGet(ctx, name).Result(); got[name] != want {
		t.Errorf("%s: %s is %q (%v), want %q", n.ID, name, got[name], err, want)
	}
}

// A limit set at a follower binds every leader, and outlasts the flag after a restart.
func testMaxMemoryBelongsToTheCluster(t *testing.T, c *proc.Cluster) {
	first, follower := c.Leader(), c.Follower()
	wantSetting(t, follower, "maxmemory", fmt.Sprint(1<<30))
	first.MustDo("SETRANGE", "large", 2<<20, "x")
	follower.MustDo("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-samples", 7, "lfu-log-factor", 3, "lfu-decay-time", 4)
	follower.MustDo("CONFIG", "SET", "slowlog-max-len", 9)
	for _, n := range c.Nodes {
		wantSetting(t, n, "slowlog-max-len", "9")
	}
	check := func() {
		t.Helper()
		for _, n := range c.Nodes {
			retry(t, n, "DBSIZE")
			for name, want := range map[string]int{"maxmemory": 1 << 20, "maxmemory-samples": 7, "lfu-log-factor": 3, "lfu-decay-time": 4} {
				wantSetting(t, n, name, fmt.Sprint(want))
			}
			if _, err := n.Do("SET", "k", "v"); err == nil || !strings.HasPrefix(err.Error(), "OOM") {
				t.Errorf("%s: SET above maxmemory: %v", n.ID, err)
			}
		}
	}
	check()
	retry(t, first, "RAFT.SNAPSHOT")
	first.Term()
	first.Start()
	check()
	first.MustDo("CONFIG", "SET", "maxmemory", 0)
	c.Leader().MustDo("SET", "k", "v")
}
