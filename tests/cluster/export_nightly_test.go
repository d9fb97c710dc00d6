//go:build integration && nightly

package cluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// A value larger than the replication backlog is still streamed. EXPORT_MB=100 selects the size
// given in the manual.
func TestExportOfLargeValue(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", append(exporting, "--repl-backlog-size", "1mb")...).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	r := follow(t, realredis.Former, n)
	awaitExports(t, n, 1)
	client := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
	defer client.Close()
	proc.Must(t, client.Set(ctx, "large", bytes.Repeat([]byte("0123456789abcdef"), proc.EnvInt(t, "EXPORT_MB", 20)<<16), 0).Err())
	awaitExports(t, n, 1)
	r.wantEqual(n)
	awaitReplication(t, n.Client(), "export_sync_full:1\r")
	n.Term()
	r.awaitLink("down")
}

// A restarted node and a different node both trigger a full sync. A partitioned node signals the
// failure to its replica.
func TestReplicaOutlivesItsNode(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, append(exporting, "--leader-wait", "1s")...)
	leader, n := c.Leader(), c.Follower()
	more, stop := keepWriting(t, leader)
	r := follow(t, realredis.Former, n)
	awaitExports(t, n, 1)
	n.Kill()
	more(200)
	n.Start().WaitReady(proc.Timeout)
	awaitExports(t, n, 1)
	more(200)
	r.follow(leader)
	awaitExports(t, leader, 1)
	more(200)
	stop()
	r.wantEqual(leader)

	leader = c.Leader()
	if got := leader.MustDo("WAIT", 3, 1); got.(int64) > 2 {
		t.Errorf("WAIT counts %v", got)
	}
	r.follow(leader)
	awaitExports(t, leader, 1)
	if got := leader.MustDo("SENTINEL", "REPLICAS", "mymaster").([]any); len(got) != 2 {
		t.Errorf("SENTINEL names %v", got)
	}
	for _, other := range c.Nodes {
		if other != leader {
			other.Kill()
		}
	}
	r.awaitLink("down")
	if err := leader.Client().Do(ctx, "PSYNC", "?", -1).Err(); !strings.HasPrefix(fmt.Sprint(err), "NOMASTERLINK ") {
		t.Errorf("PSYNC at a partitioned node: %v", err)
	}
}

// Field expiry is replicated to servers that support it. Other servers are refused, even
// mid-stream, until the setting allows dropping it.
func TestExportOfFieldExpiry(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", exporting...).Start().WaitReady(proc.Timeout)
	n.MustDo("HSET", "visits", "a", 1, "b", 2, "c", 3)
	old := follow(t, realredis.Former, n)
	newer := []*redisReplica{follow(t, realredis.Redis8, n), follow(t, realredis.Valkey9, n)}
	awaitExports(t, n, 3)
	n.MustDo("HEXPIRE", "visits", 10000, "FIELDS", 1, "a")
	awaitReplication(t, n.Client(), `1 hash has fields that expire, which redis-7.0 cannot hold: "visits" in database 0`)
	old.awaitLink("down")

	n.MustDo("CONFIG", "SET", "export-target", "redis-7.4")
	newer = append(newer, follow(t, realredis.Redis74, n), follow(t, realredis.Valkey9, n))
	old.Do(ctx, "REPLICAOF", "NO", "ONE")
	awaitExports(t, n, 4)
	n.MustDo("HSETEX", "visits", "EX", 10000, "FIELDS", 1, "d", 4)
	n.MustDo("RESTORE", "copy", 0, n.MustDo("DUMP", "visits"))
	awaitExports(t, n, 4)
	for i, r := range newer {
		for _, key := range []string{"visits", "copy"} {
			if ttl, err := r.HTTL(ctx, key, "a", "b", "d").Result(); err != nil || ttl[0] < 9000 || ttl[1] != -1 || ttl[2] < 9000 {
				t.Errorf("replica %d, %s: %v, %v", i, key, ttl, err)
			}
		}
		r.Do(ctx, "REPLICAOF", "NO", "ONE")
	}

	n.MustDo("CONFIG", "SET", "export-target", "auto", "export-drop-field-expiry", "yes")
	old.follow(n)
	old.awaitLink("up")
	n.MustDo("HSETEX", "visits", "EX", 10000, "FIELDS", 1, "e", 5)
	n.MustDo("HPEXPIRE", "visits", 50, "FIELDS", 1, "b")
	n.MustDo("RESTORE", "copy", 0, n.MustDo("DUMP", "copy"), "REPLACE")
	n.MustDo("HPERSIST", "visits", "FIELDS", 3, "a", "d", "e")
	n.MustDo("HPERSIST", "copy", "FIELDS", 2, "a", "d")
	proc.Eventually(t, proc.Timeout, "the end of a field", func() error {
		if got := old.HGetAll(ctx, "visits").Val(); len(got) != 4 || got["b"] != "" || got["e"] != "5" {
			return fmt.Errorf("%v", got)
		}
		return nil
	})
	old.wantEqual(n)
}
