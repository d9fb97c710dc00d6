//go:build integration

package cluster

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// One node's --databases raises the cluster's, and a high database works through followers, a failover and a backup.
func TestManyDatabases(t *testing.T) {
	t.Parallel()
	const db = 1024
	nodes := []*proc.Node{
		proc.NewNode(t, "node1", "--follower-mode", "forward"),
		proc.NewNode(t, "node2", "--follower-mode", "forward", "--databases", "1025"),
		proc.NewNode(t, "node3", "--follower-mode", "forward", "--databases", "20"),
	}
	c := proc.StartClusterOf(t, nodes...)
	connect := func(n *proc.Node) *redis.Client {
		client := redis.NewClient(&redis.Options{Addr: n.RESP, DB: db, ReadTimeout: proc.Timeout})
		t.Cleanup(func() { client.Close() })
		return client
	}
	proc.Must(t, connect(nodes[1]).Set(ctx, "k", "v", 0).Err()) // waits for the setting, if need be
	for i, n := range nodes {
		_, err := connect(n).TxPipelined(ctx, func(tx redis.Pipeliner) error {
			tx.Do(ctx, "SELECT", 300)
			tx.Incr(ctx, "count")
			tx.Do(ctx, "SELECT", db)
			tx.Incr(ctx, "count")
			return nil
		})
		proc.Must(t, err)
		if _, err := n.Do("SELECT", db+1); err == nil || err.Error() != string(resp.ErrDBRange) {
			t.Errorf("node %d selects a database past the last: %v", i+1, err)
		}
	}
	c.Leader().Kill()
	survivor := c.Leader()
	if got := fmt.Sprint(connect(survivor).MGet(ctx, "k", "count").Result()); got != "[v 3] <nil>" {
		t.Errorf("after a failover: got %s", got)
	}

	file, restored := filepath.Join(t.TempDir(), "backup.rdb"), proc.NewNode(t, "n1")
	wantOutput(t, 0, "3 keys", "backup", file, "--node", survivor.RESP)
	wantOutput(t, 0, "3 keys", "restore", file, "--node-id", restored.ID, "--data-dir", restored.Dir)
	if got := fmt.Sprint(connect(restored.Start().WaitReady(proc.Timeout)).MGet(ctx, "k", "count").Result()); got != "[v 3] <nil>" {
		t.Errorf("after a restore: got %s", got)
	}
	restored.Kill()
	restored.Flags = append(restored.Flags, "--databases", "2000")
	if _, err := restored.Start().WaitReady(proc.Timeout).Do("SELECT", 1999); err != nil {
		t.Errorf("a restart does not raise the number again: %v", err)
	}
	small := proc.NewNode(t, "n2").Start().WaitReady(proc.Timeout)
	wantOutput(t, 1, "higher --databases", "restore", file, "--node", small.RESP, "--dry-run")
}
