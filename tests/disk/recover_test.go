//go:build integration

package disk

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Two of three nodes are lost permanently. The third must continue alone with all acknowledged
// writes and accept new nodes. A returning member of the old cluster must be rejected without
// disrupting the new cluster.
func TestRecover(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	keys := proc.Fill(t, c.Leader().Client(), "early", 300)
	c.Leader().MustDo("RAFT.SNAPSHOT")
	keys = append(keys, proc.Fill(t, c.Leader().Client(), "late", 300)...)
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	survivor, returns := c.Nodes[0], c.Nodes[1]

	if out, status := raftkv(t, "check", "--data-dir", survivor.Dir); status != 1 || !strings.Contains(out, "a node is running") {
		t.Errorf("check of a running node: status %d, %q", status, out)
	}
	survivor.Kill()
	c.Leader().MustDo("SET", "only-there", "1")
	refuseWhileQuorum(t, survivor, c)
	for _, n := range c.Nodes {
		n.Kill()
	}
	returnsDir := proc.CopyDir(t, returns.Dir)
	proc.Must(t, os.RemoveAll(returns.Dir))
	proc.Must(t, os.RemoveAll(c.Nodes[2].Dir))
	old := report(t, survivor.Dir)

	for _, c := range []struct {
		what, stdin, want string
		status            int
		args              []string
	}{
		{"without a confirmation", "", "not confirmed", 1, []string{survivor.Dir}},
		{"with a wrong confirmation", "yes\n", "not confirmed", 1, []string{survivor.Dir}},
		{"where another one holds more", "", "has a newer log", 1, []string{survivor.Dir, "--yes", "--compare", returnsDir}},
		{"of a copy, unasked", "", "may contain writes", 0, []string{proc.CopyDir(t, survivor.Dir), "--yes", "--compare", survivor.Dir}},
		{"confirmed", old.ClusterID + "\n", "are lost", 0, []string{survivor.Dir}},
	} {
		cmd := exec.Command(proc.Build(t), append([]string{"recover", "--data-dir"}, c.args...)...)
		cmd.Stdin = strings.NewReader(c.stdin)
		out, _ := cmd.CombinedOutput() // the exit status is checked below
		if got := cmd.ProcessState.ExitCode(); got != c.status || !strings.Contains(string(out), c.want) {
			t.Fatalf("recover %s: status %d, %s", c.what, got, out)
		}
	}
	now := report(t, survivor.Dir)
	if now.ClusterID == old.ClusterID || len(now.Configuration.Voters) != 1 || now.Term < old.Term {
		t.Errorf("recovered: %+v, was %+v", now, old)
	}

	simulateInterruption(t, survivor.Dir, old.ClusterID, now.ClusterID)
	out, status := raftkv(t, "recover", "--data-dir", survivor.Dir)
	if status != 0 || !strings.Contains(out, "It is now complete") {
		t.Errorf("recover after one that was interrupted: status %d, %q", status, out)
	}
	if kept := report(t, filepath.Join(survivor.Dir, "before-recover-"+old.ClusterID)); kept.ClusterID != old.ClusterID {
		t.Errorf("kept: %+v", kept)
	}
	if out, status := raftkv(t, "recover", "--data-dir", survivor.Dir); status != 1 || !strings.Contains(out, "nothing to recover") {
		t.Errorf("recover once more: status %d, %q", status, out)
	}

	survivor.Flags = nil
	survivor.Start().WaitReady(proc.Timeout)
	proc.WantKeys(t, []*proc.Node{survivor}, keys)
	if got, err := survivor.Do("GET", "only-there"); err != redis.Nil {
		t.Errorf("what only the lost nodes had: %v, %v", got, err)
	}
	r := proc.ClusterOf(t, survivor)
	for _, id := range []string{"fresh1", "fresh2"} {
		fresh := proc.NewNode(t, id).Start().WaitReady(proc.Timeout)
		r.Leader().MustDo("RAFT.JOIN", id, fresh.Raft)
		r.Add(fresh)
	}
	oldMemberReturns(t, returns, returnsDir, survivor)
	keys = append(keys, proc.Fill(t, r.Leader().Client(), "after", 100)...)
	for _, n := range r.Nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" has all", func() error {
			if missing := n.Lost(keys); len(missing) > 0 {
				return errors.New("it lacks " + missing[0])
			}
			return nil
		})
	}
	survivor.Kill()
	survivor.Start().WaitReady(proc.Timeout)
	proc.WantKeys(t, []*proc.Node{survivor}, keys)
}

// simulateInterruption puts a recovered directory into the state right after the switch, before
// anything was archived.
func simulateInterruption(t *testing.T, dir, old, now string) {
	t.Helper()
	before := filepath.Join(dir, "before-recover-"+old)
	proc.Must(t, os.Rename(filepath.Join(before, "identity.json"), filepath.Join(dir, "recovered-"+now, "replaced.json")))
	kept, err := os.ReadDir(before)
	proc.Must(t, err)
	for _, e := range kept {
		proc.Must(t, os.Rename(filepath.Join(before, e.Name()), filepath.Join(dir, e.Name())))
	}
	proc.Must(t, os.Remove(before))
}

// refuseWhileQuorum checks that recover fails while two of three nodes are alive.
func refuseWhileQuorum(t *testing.T, stopped *proc.Node, c *proc.Cluster) {
	t.Helper()
	before := report(t, stopped.Dir)
	out, status := raftkv(t, "recover", "--data-dir", stopped.Dir, "--yes")
	if status != 1 || !strings.Contains(out, "a quorum is still available") || !strings.Contains(out, "node2 at "+c.Nodes[1].Raft) {
		t.Errorf("while a quorum lives: status %d, %q", status, out)
	}
	// One live peer is enough: with this node it forms a majority.
	c.Nodes[2].Kill()
	out, status = raftkv(t, "recover", "--data-dir", stopped.Dir, "--yes")
	if status != 1 || !strings.Contains(out, "a quorum is still available") {
		t.Errorf("while one other lives: status %d, %q", status, out)
	}
	if after := report(t, stopped.Dir); after.ClusterID != before.ClusterID || after.State != before.State {
		t.Errorf("a refused recover changed %+v into %+v", before, after)
	}
}

// oldMemberReturns starts a copy of an old member alongside the new cluster. It must not join, lead
// or have any effect.
func oldMemberReturns(t *testing.T, n *proc.Node, dir string, member *proc.Node) {
	t.Helper()
	n.Dir = dir
	n.Flags = []string{"--join", member.Raft}
	term := status(t, member).Term
	n.Start()
	proc.Eventually(t, proc.Timeout, "the old member hears why", func() error {
		if log := n.LogTail(200); !strings.Contains(log, "of cluster") {
			return errors.New(lastLine(log))
		}
		return nil
	})
	if _, err := member.Do("RAFT.JOIN", n.ID, n.Raft); err == nil || !strings.Contains(err.Error(), "already holds cluster") {
		t.Errorf("joining the old member: %v", err)
	}
	if _, err := n.Do("SET", "stray", "1"); err == nil {
		t.Error("the old member took a write")
	}
	if got := status(t, member); got.Term != term || got.Role != "leader" {
		t.Errorf("the old member disturbed the new cluster: term %d, %s; was %d", got.Term, got.Role, term)
	}
	n.Kill()
}

func status(t *testing.T, n *proc.Node) *proc.Status {
	t.Helper()
	s, err := n.Status()
	proc.Must(t, err)
	return s
}

// checkReport holds the fields of raftkv check's JSON that the tests use.
type checkReport struct {
	ClusterID     string `json:"cluster_id"`
	State         string `json:"state"`
	Term          int64  `json:"term"`
	Configuration struct {
		Voters []string `json:"voters"`
	} `json:"configuration"`
	Findings []string `json:"findings"`
}

// report runs raftkv check on an intact data directory.
func report(t *testing.T, dir string) (r checkReport) {
	t.Helper()
	out, status := raftkv(t, "check", "--data-dir", dir, "--format", "json")
	if err := json.Unmarshal([]byte(out), &r); err != nil || status != 0 || len(r.Findings) > 0 {
		t.Fatalf("check: status %d, %v, %s", status, err, out)
	}
	return r
}
