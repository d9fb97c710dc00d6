//go:build integration

package regions

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wipe kills nodes and deletes their data directories.
func wipe(t *testing.T, nodes ...*proc.Node) {
	t.Helper()
	kill(nodes...)
	for _, n := range nodes {
		proc.Must(t, os.RemoveAll(n.Dir))
	}
}

func awaitNoFinding(t *testing.T, n *proc.Node, code string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the end of "+code, func() error {
		report, err := n.Do("RAFT.DOCTOR", "JSON")
		if err == nil && strings.Contains(fmt.Sprint(report), code) {
			return errors.New(fmt.Sprint(report))
		}
		return err
	})
}

func TestRetirementSurvivesRecover(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 2)
	kill(old.Nodes...)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	kill(west...)
	wantTool(t, 0, "is now the only voter", nil, "recover", "--yes", "--data-dir", west[0].Dir)
	wantReply(t, west[0].Start().WaitReady(proc.Timeout), "not-retired", "RAFT.DOCTOR", "JSON")
	wantTool(t, 0, "History 3, since raftkv recover", nil, "status", "--node", west[0].RESP)
	awaitRole(t, "retired", old.Nodes[0].Start())
	awaitNoFinding(t, west[0], "not-retired")
}

// After a recovery, the other two voters return and elect a leader.
func TestTwoPrimariesAreReported(t *testing.T) {
	t.Parallel()
	nodes := proc.StartCluster(t, 3).Nodes
	kill(nodes...)
	wantTool(t, 0, "is now the only voter", nil, "recover", "--yes", "--data-dir", nodes[0].Dir)
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes[:2] {
		awaitReply(t, n, `"findings":[{"code":"two-primaries","severity":"critical"`, "RAFT.DOCTOR", "JSON")
	}
	kill(nodes[2])
	awaitNoFinding(t, nodes[0], "two-primaries")
}

func TestWipedVoters(t *testing.T) {
	t.Parallel()
	east := []*proc.Node{proc.NewNode(t, "e1"), proc.NewNode(t, "e2"), proc.NewNode(t, "e3")}
	start := func(nodes ...*proc.Node) {
		for _, n := range nodes {
			n.Start("--join", east[0].Raft+","+east[1].Raft+","+east[2].Raft+",expect=3")
		}
	}
	old := proc.ClusterOf(t, east...)
	start(east...)
	old.WaitVoters(3)
	west := addLearners(t, old, 1)
	wipe(t, east...)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	awaitReply(t, west[0], "OK", "SET", "kept", "yes")

	// They form an empty cluster while the promoted one cannot reach them.
	signal(syscall.SIGSTOP, west...)
	start(east...)
	old.WaitVoters(3)
	signal(syscall.SIGCONT, west...)
	awaitRole(t, "retired", east...)
	awaitNoFinding(t, west[0], "not-retired")

	// They have acknowledged the promotion, and lose their disks again. One node cannot form a cluster.
	wipe(t, east...)
	for _, n := range east {
		start(n)
		awaitReply(t, n, "yes", "RAFT.READ", "LOCAL", "GET", "kept")
	}
	for _, m := range promotionState(t, west[0]).Members {
		if m.Learner == (m.ID == west[0].ID) {
			t.Errorf("%s: got learner %t", m.ID, m.Learner)
		}
	}
	wantTool(t, 0, "the voters are e1, e2, e3", east, "failback", "--wait", "1m")
}

// A recovery does not retire the old voter while it has its data, but does once it has bootstrapped an empty cluster.
func TestWipedVoterAfterRecover(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	east, west := old.Nodes[0], addLearners(t, old, 1)[0]
	kill(east, west)
	wantTool(t, 0, "is now the only voter", nil, "recover", "--yes", "--data-dir", west.Dir)
	east.Start()
	awaitReply(t, west.Start(), "two-primaries", "RAFT.DOCTOR", "JSON")
	awaitReply(t, east, "OK", "SET", "old", "yes")

	signal(syscall.SIGSTOP, west)
	wipe(t, east)
	awaitReply(t, east.Start(), "OK", "SET", "empty", "yes")
	signal(syscall.SIGCONT, west)
	awaitRole(t, "retired", east)
}

// The old voter keeps running from the lost writes to the end of the failback.
func TestFailbackDropsLostHistory(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	east, west := old.Nodes[0], addLearners(t, old, 1)
	east.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	for i := range 200 {
		east.MustDo("SET", i, strings.Repeat("x", 20_000))
	}
	awaitCopies(old, west)
	kill(west...)
	east.MustDo("CONFIG", "SET", "maxmemory", "2mb")
	east.MustDo("CONFIG", "SET", "timeout", "77")
	east.MustDo("ACL", "SETUSER", "lost", "on", "nopass")
	script := east.MustDo("SCRIPT", "LOAD", "return 'lost'")
	east.MustDo("FUNCTION", "LOAD", "#!lua name=lost\nredis.register_function('lost', function() end)")
	east.MustDo("FT.CREATE", "lost", "SCHEMA", "f", "TAG")
	east.MustDo("SAVE")
	signal(syscall.SIGSTOP, east)
	awaitRole(t, "learner", west[0].Start())
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	signal(syscall.SIGCONT, east)
	wantTool(t, 0, "the voters are node1", old.Nodes, "failback", "--wait", "1m")

	awaitReply(t, east, "OK", "SET", "later", "yes")
	wantReply(t, east, "201", "DBSIZE")
	for _, args := range [][]any{
		{"CONFIG", "GET", "maxmemory"}, {"CONFIG", "GET", "timeout"}, {"ACL", "USERS"},
		{"RAFT.READ", "LOCAL", "SCRIPT", "EXISTS", script}, {"RAFT.READ", "LOCAL", "FUNCTION", "LIST"}, {"RAFT.READ", "LOCAL", "FT._LIST"},
	} {
		if got, want := fmt.Sprint(east.MustDo(args...)), fmt.Sprint(west[0].MustDo(args...)); got != want || strings.Contains(got, "lost") {
			t.Errorf("%v: got %s, want %s", args, got, want)
		}
	}
	if _, err := os.Stat(filepath.Join(east.Dir, "dump.rdb")); err == nil {
		t.Error("the dump of the lost history is still in place")
	}
}

func TestDryRunMakesEveryCheck(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 1)
	old.Leader().MustDo("ACL", "SETUSER", "viewer", "on", ">viewer", "+raft.promote|state", "+hello", "+ping")
	awaitCopies(old, west)
	west[0].MustDo("RAFT.SNAPSHOT")
	old.Leader().MustDo("CONFIG", "SET", "cross-slot", "refuse")
	awaitCopies(old, west)
	kill(old.Nodes[0], west[0])
	awaitState(t, west[0].Start(), "has loaded", func(s api.PromotionState) bool { return s.IsLearner() })

	wantTool(t, 1, "--no-other-groups", west, "promote", "--dry-run") // the node has not applied that setting
	dryRun := []string{"promote", "--dry-run", "--no-other-groups"}
	wantTool(t, 0, "Nothing was changed", west, dryRun...)
	wantTool(t, 1, "NOPERM", nil, append(dryRun, "redis://viewer:viewer@"+west[0].RESP)...)

	obstacle := filepath.Join(west[0].Dir, "before-recover-"+status(t, west[0]).ClusterID)
	proc.Must(t, os.Mkdir(obstacle, 0o700))
	wantTool(t, 1, obstacle+" already exists", west, dryRun...)
	proc.Must(t, os.Remove(obstacle))

	files, _ := filepath.Glob(filepath.Join(west[0].Dir, "snapshots", "*"))
	proc.Must(t, os.Truncate(files[0], 100))
	wantTool(t, 1, "cannot read a snapshot", west, dryRun...)
}

// After a restart without a leader, the home group's learner has the other group only in its log.
func TestPromoteHomeWithUnappliedGroups(t *testing.T) {
	t.Parallel()
	s := startTwoGroups(t)
	home := s.west["home"]
	kill(s.east["home"], home)
	awaitRole(t, "learner", home.Start())
	wantTool(t, 0, "accepts writes", []*proc.Node{home}, "promote", "--isolated", "--wait", "1m")
	awaitReply(t, home, "old", "GET", "b")
	wantReply(t, home, "MOVED", "GET", "a")
}
