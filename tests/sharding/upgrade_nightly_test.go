//go:build nightly

package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// pendingNode returns a single node that runs this build on the data of version 12.
func pendingNode(t *testing.T) *proc.Node {
	t.Helper()
	n := startWith(t, proc.BuildVersion12(t), 1).Nodes[0]
	n.MustDo("SET", "k", "v")
	proc.Must(t, runTool(t, "start all nodes with the new binary", "upgrade", "--node", n.RESP))
	restartWith(n, "")
	return n
}

func TestNewGroupsKeepTheVersion(t *testing.T) {
	t.Parallel()
	home := pendingNode(t)
	s := proc.ShardedOf(t, proc.ClusterOf(t, home))
	s.Admin("CONFIG", "SET", "move-rate", 0)
	added := s.Add("added", 2)
	joined := startWith(t, "", 1, "--group", "joined", "--home", home.Raft).Nodes[0]
	waiting := startWith(t, "", 2, "--group", "waiting", "--auto-upgrade")
	nodes := append([]*proc.Node{home, joined}, added.Nodes...)
	for _, n := range nodes[1:] {
		awaitReply(t, n, "target-version", "RAFT.UPGRADE", "DRYRUN")
		restartWith(n, proc.BuildVersion12(t))
		restartWith(n, "")
	}
	awaitReply(t, waiting.Nodes[0], "group waiting is waiting", "RAFT.UPGRADE")
	awaitVersion(t, feature.LastAutomatic, slices.Concat(nodes, waiting.Nodes)...)

	awaitReply(t, added.Follower(), "OK", "RAFT.UPGRADE")
	awaitVersion(t, feature.Newest, nodes...)
	awaitVersion(t, feature.Newest, s.Add("later", 1).Nodes...)
	old := startWith(t, proc.BuildVersion12(t), 1, "--group", "old").Nodes[0]
	awaitReply(t, home, "a new group needs cluster version", "RAFT.GROUP", "ADD", "old", old.Raft)
}

// A group that has missed the finalization follows without the operator.
func TestGroupFollowsTheOthers(t *testing.T) {
	t.Parallel()
	home := pendingNode(t)
	s := proc.ShardedOf(t, proc.ClusterOf(t, home))
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()

	// No group may require a cluster secret that another one cannot have.
	restartWith(g2, proc.BuildVersion12(t))
	restartWith(home, "", "--auto-upgrade")
	home.AwaitLog(t, "will be raised", "the cluster secret")
	restartWith(g2, "")
	awaitVersion(t, feature.Newest, home, g2)

	restartWith(home, proc.BuildNext(t), "--auto-upgrade")
	awaitVersion(t, feature.Newest+1, home)
	awaitReply(t, home, "partly finalized", "RAFT.DOCTOR")
	restartWith(g2, proc.BuildNext(t))
	awaitVersion(t, feature.Newest+1, g2)
}

func TestJoinAndRecoverKeepTheVersion(t *testing.T) {
	t.Parallel()
	first := pendingNode(t)
	n := proc.NewNode(t, "node2").Start("--join", first.Raft)
	proc.ClusterOf(t, first, n).WaitVoters(2)
	first.Kill()
	n.Kill()
	proc.Must(t, runTool(t, "only", "recover", "--data-dir", n.Dir, "--yes"))
	n.Start().WaitReady(proc.Timeout).MustDo("APPEND", "k", "w")
	restartWith(n, proc.BuildVersion12(t))
	awaitReply(t, n, "vw", "GET", "k")
}

func TestAutoUpgradeFromFileOrEnvironment(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "raftkv.yaml")
	proc.Must(t, os.WriteFile(file, []byte("auto-upgrade: true\n"), 0o600))
	a, b := pendingNode(t), pendingNode(t)
	restartWith(a, "", "--config", file)
	b.Env = []string{"RAFTKV_AUTO_UPGRADE=true"}
	restartWith(b, "")
	awaitVersion(t, feature.Newest, a, b)
}

func TestRequestsThatNeedFinalizing(t *testing.T) {
	t.Parallel()
	n := pendingNode(t)
	n.MustDo("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin")
	proc.Must(t, runTool(t, "NOPERM", "upgrade", "--node", "redis://app:secret@"+n.RESP))
	proc.Must(t, replyLacks(n, "syntax error", "RAFT.UPGRADE", "DRY"))
	requests := [][]any{{"ACL", "SETUSER", "app", "+raft.upgrade"}}
	for _, s := range system.Settings() {
		if !s.Hidden && s.From > feature.LastAutomatic {
			var value any = s.Max
			if s.Choices != nil {
				value = s.Choices[s.Max]
			} else if s.Text {
				value = "avg:1h:0"
			} else if s.Fraction {
				value = 0.125
			} else if s.Max == s.Default { // keeping the default needs no version
				value = s.Max - 1
			}
			requests = append(requests, []any{"CONFIG", "SET", s.Name, value})
		}
	}
	for _, args := range requests {
		proc.Must(t, replyLacks(n, "finalize with raftkv upgrade; --dry-run lists", args...))
	}
	n.MustDo("RAFT.UPGRADE")
	for _, args := range requests {
		n.MustDo(args...)
	}
	proc.Must(t, runTool(t, "already at version", "upgrade", "--node", n.RESP))
}

// Data of every type that exactly fills maxmemory at version 12 still fits afterwards.
func TestFinalizingEvictsNothing(t *testing.T) {
	t.Parallel()
	n := startWith(t, proc.BuildVersion12(t), 1).Nodes[0]
	n.MustDo("CONFIG", "SET", "hash-max-listpack-entries", 100, "list-max-listpack-size", 50)
	pipe := n.Client().Pipeline()
	for i := range int64(300) {
		writeAllTypes(pipe, "{large}", i)
		writeAllTypes(pipe, fmt.Sprint("{", i, "}"), i)
	}
	_, err := pipe.Exec(ctx)
	proc.Must(t, err)
	awaitReply(t, n, "expires=0,", "INFO", "keyspace")
	dataset := func() int {
		size, err := strconv.Atoi(n.Client().InfoMap(ctx, "memory").Item("Memory", "used_memory_dataset"))
		proc.Must(t, err)
		return size
	}
	keys, size := n.MustDo("DBSIZE"), dataset()
	limit := size
	n.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
	check := func(when string) {
		t.Helper()
		n.MustDo("DEL", "absent") // an entry, in which the leader could evict
		if gotKeys, gotSize := n.MustDo("DBSIZE"), dataset(); gotKeys != keys || gotSize != size {
			t.Fatalf("%s: %d keys of %d bytes, want %d of %d", when, gotKeys, gotSize, keys, size)
		}
	}
	restartWith(n, "")
	check("with the new binary")
	n.MustDo("RAFT.UPGRADE")
	size = min(dataset(), limit) // small collections count for less
	check("finalized")
	n.MustDo("RAFT.SNAPSHOT")
	restartWith(n, "")
	check("reloaded")

	n.MustDo("SET", "more", strings.Repeat("x", limit-size+1000))
	n.MustDo("DEL", "absent")
	if replyLacks(n, "evicted_keys:0", "INFO", "stats") == nil {
		t.Error("the cache was not full")
	}
}

// As in a Helm release that grows before it is finalized: the new group waits, and plain clients keep working.
func TestForwardingGroupWaitsForFinalizing(t *testing.T) {
	t.Parallel()
	flags := []string{"--follower-mode", "forward", "--cross-slot", "split"}
	home := pendingNode(t)
	restartWith(home, "", flags...)
	g2 := operator{t, startWith(t, "", 1, append(flags, "--group", "g2", "--home", home.Raft)...).Nodes[0]}
	g2.run("status", anyExitCode, "Group g2 is waiting")
	c := dialPlain(t, home)
	c.do("MSET a 1 b 2", "OK")

	operator{t, home}.run("upgrade", 0)
	g2.run("group list", 0, "g2 active node1 1/1 8,192 1")
	c.do("MGET a b k", "[1 2 v]")
	g2.run("upgrade", 0, "already at version")
}

// The release with cluster version 14 has no leases.
func TestWritesPassWithoutALease(t *testing.T) {
	t.Parallel()
	checkWritesPassBetween(t, proc.BuildVersion14(t))
}
