//go:build integration

package cluster

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// awaitStall waits until the node's status reports a stalled replica, and checks that the replica does not count.
func awaitStall(t *testing.T, n *proc.Node, reason string) {
	t.Helper()
	if got := n.MustDo("RAFT.WAITEXPORT", 1, 100); got != int64(0) {
		t.Fatalf("RAFT.WAITEXPORT: got %v, want 0", got)
	}
	proc.Eventually(t, proc.Timeout, "the finding", func() error {
		got := stallFinding(t, n)
		if !strings.Contains(got, "DEGRADED") || !strings.Contains(got, reason) || strings.Contains(got, "private") {
			return fmt.Errorf("got %s, want %q and no key", got, reason)
		}
		return nil
	})
}

// stallFinding returns the output of raftkv status on one line if that reports a stalled replica, or else "".
func stallFinding(t *testing.T, n *proc.Node) string {
	out, _ := exec.Command(proc.Build(t), "status", "--node", n.RESP).CombinedOutput() // DEGRADED is an exit status too
	if !strings.Contains(string(out), "replica-stalled") {
		return ""
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func connectToDB(t *testing.T, n *proc.Node, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: n.RESP, DB: db, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { c.Close() })
	return c
}

func TestReplicaWithFewerDatabases(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		server  *realredis.Reference
		has, db int
		write   string
	}{
		"select":      {realredis.Redis8, 16, 20, "SET private x"},
		"transaction": {realredis.Valkey9, 16, 0, "EVAL redis.call('SET','a',1);redis.call('SELECT',20);return(redis.call('SET','private','x')) 0"},
		"move":        {realredis.Redis72, 4, 0, "MOVE kept 4"},
		"swap":        {realredis.Redis74, 1, 0, "SWAPDB 0 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := proc.NewNode(t, "n1", append([]string{"--databases", "32"}, exporting...)...).Start().WaitReady(proc.Timeout)
			replica := follow(t, tt.server, n, "--databases", fmt.Sprint(tt.has))
			n.MustDo("SET", "kept", "v")
			awaitExports(t, n, 1)
			proc.Must(t, connectToDB(t, n, tt.db).Do(ctx, words(tt.write)...).Err())
			awaitStall(t, n, fmt.Sprintf("it has %d databases", tt.has))
			awaitLogged(t, n, `export rejected.*databases`) // the full sync, which would make Redis exit
			if got, err := replica.Keys(ctx, "*").Result(); fmt.Sprint(got) != "[kept]" {
				t.Errorf("the replica's keys: got %v, %v; want [kept]", got, err)
			}
		})
	}
}

func TestReplicaRecoversFromMissingDatabase(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", append([]string{"--databases", "32"}, exporting...)...).Start().WaitReady(proc.Timeout)
	replica := follow(t, realredis.Redis8, n)
	awaitExports(t, n, 1)
	n.MustDo("SET", "kept", "v")
	proc.Must(t, connectToDB(t, n, 15).Set(ctx, "last", "v", 0).Err())
	replica.wantEqual(n)
	proc.Must(t, connectToDB(t, n, 20).FlushDB(ctx).Err())
	awaitExports(t, n, 1)
	replica.wantEqual(n)
	if got := stallFinding(t, n); got != "" {
		t.Errorf("after the full sync: %s", got)
	}

	large := follow(t, realredis.Valkey9, n, "--databases", "21")
	awaitExports(t, n, 2)
	proc.Must(t, connectToDB(t, n, 20).Set(ctx, "high", "v", 0).Err())
	awaitExports(t, n, 1)
	large.wantEqual(n)
}

// A probe needs a stream, so it cannot protect a replica from its first file.
func TestReplicaThatCannotLoadItsFileIsReported(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", append([]string{"--databases", "32"}, exporting...)...).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "kept", "v") // bootstraps the cluster
	proc.Must(t, connectToDB(t, n, 20).Set(ctx, "private", "v", 0).Err())
	follow(t, realredis.Redis8, n)
	awaitStall(t, n, "needs 21 databases")
}

// The test's Redis 8 is built without modules, whatever export-target says.
func TestReplicaWithoutModulesIsReported(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ target, write, reason string }{
		"unknown":  {"auto", "JSON.SET private $ 1", "not known to have the module for ReJSON-RL"},
		"promised": {"redis-8", "JSON.SET private $ 1", "not loaded the module for ReJSON-RL"},
		"index":    {"redis-8", "FT.CREATE private SCHEMA f TAG", "not loaded the search module"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := proc.NewNode(t, "n1", append([]string{"--export-target", tt.target}, exporting...)...).Start().WaitReady(proc.Timeout)
			replica := follow(t, realredis.Redis8, n)
			awaitExports(t, n, 1)
			n.MustDo(words(tt.write)...)
			awaitStall(t, n, tt.reason)
			awaitLogged(t, n, "export rejected")
			replica.awaitLink("down")
		})
	}
}
