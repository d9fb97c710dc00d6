package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// A node joins a non-empty cluster, first as a learner and then as a voter, and leaves. Then the
// leader is removed through a follower.
func TestJoinAndLeave(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	keys := proc.Fill(t, c.Client(), "k", 300)

	n4 := proc.NewNode(t, "node4", stable).Start().WaitReady(proc.Timeout)
	c.Follower().MustDo("RAFT.JOIN", "node4", n4.Raft)
	c.Add(n4)
	c.WaitVoters(4)
	c.WaitCaughtUp(n4)
	proc.WantKeys(t, []*proc.Node{n4}, keys)
	c.Follower().MustDo("RAFT.JOIN", "node4", n4.Raft) // idempotent
	c.WaitVoters(4)

	old := c.Leader()
	asked := c.Follower()
	asked.MustDo("RAFT.LEAVE", old.ID)
	waitGone(t, c, old)
	keys = append(keys, proc.Fill(t, c.Client(), "later", 100)...)
	proc.WantKeys(t, c.Nodes, keys)
	for _, n := range c.Nodes {
		s, err := n.Status()
		proc.Must(t, err)
		if _, still := s.Member(old.ID); still || s.Voters() != 3 {
			t.Errorf("%s counts %d voters, including the removed node: %v", n.ID, s.Voters(), still)
		}
	}

	// A leader can also remove itself.
	self := c.Leader()
	self.MustDo("RAFT.LEAVE")
	waitGone(t, c, self)
	proc.WantKeys(t, c.Nodes, append(keys, proc.Fill(t, c.Client(), "last", 100)...))
	if _, err := c.Leader().Do("RAFT.LEAVE", "nobody"); err == nil {
		t.Error("removing an unknown node succeeded")
	}
}

// waitGone waits until a removed node refuses writes and the others have a leader, then drops the
// node from c.
func waitGone(t *testing.T, c *proc.Cluster, left *proc.Node) {
	t.Helper()
	for i, n := range c.Nodes {
		if n == left {
			c.Nodes = append(c.Nodes[:i:i], c.Nodes[i+1:]...)
			break
		}
	}
	c.WaitVoters(len(c.Nodes))
	if left.Running() {
		if _, err := left.Do("SET", "from the one that left", "1"); err == nil {
			t.Errorf("%s was removed but still accepts writes", left.ID)
		}
	}
	left.Kill()
}

// Adding an unreachable node fails without side effects. In particular, a single-node cluster keeps
// its quorum.
func TestJoinUnreachable(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", stable).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	dead := ports.Free(t)
	_, err := n.Do("RAFT.JOIN", "node2", dead)
	if err == nil || !strings.Contains(err.Error(), dead) {
		t.Errorf("RAFT.JOIN of an unreachable node: %v, want an error that names %s", err, dead)
	}
	n.MustDo("SET", "k", "w")
	if s, err := n.Status(); err != nil || s.Voters() != 1 {
		t.Errorf("voters after that: %+v, %v, want 1", s, err)
	}

	// Try a wrong ID for a live node, and an ID that is already in use.
	other := proc.NewNode(t, "node2", stable).Start().WaitReady(proc.Timeout)
	if _, err := n.Do("RAFT.JOIN", "wrong", other.Raft); err == nil || !strings.Contains(err.Error(), "node2") {
		t.Errorf("RAFT.JOIN with a wrong id: %v, want an error that names node2", err)
	}
	n.MustDo("RAFT.JOIN", "node2", other.Raft)
	impostor := proc.NewNode(t, "node2", stable).Start().WaitReady(proc.Timeout)
	if _, err := n.Do("RAFT.JOIN", "node2", impostor.Raft); err == nil {
		t.Error("a second node2 was taken in")
	}
	n.MustDo("SET", "k", "x")
}

// Two nodes that both have data refuse to merge in either direction, and both keep serving.
func TestTwoClustersRefuseEachOther(t *testing.T) {
	t.Parallel()
	a := proc.NewNode(t, "node1", longLeaderWait).Start().WaitReady(proc.Timeout)
	b := proc.NewNode(t, "node2", longLeaderWait).Start().WaitReady(proc.Timeout)
	a.MustDo("SET", "k", "a")
	b.MustDo("SET", "k", "b")
	for _, c := range []struct{ asked, joining *proc.Node }{{a, b}, {b, a}} {
		_, err := c.asked.Do("RAFT.JOIN", c.joining.ID, c.joining.Raft)
		if err == nil || !strings.Contains(err.Error(), "already holds") {
			t.Errorf("%s adding %s: %v, want an error that it already holds state", c.asked.ID, c.joining.ID, err)
		}
	}
	if ga, gb := a.MustDo("GET", "k"), b.MustDo("GET", "k"); ga != "a" || gb != "b" {
		t.Errorf("k = %v and %v, want a and b", ga, gb)
	}
	// A node with data of its own is also refused when it uses --join, and keeps serving that data.
	b.Term()
	b.Start("--join", a.Raft).WaitReady(proc.Timeout)
	if got := b.MustDo("GET", "k"); got != "b" {
		t.Errorf("k = %v, want b", got)
	}
}

// One fresh node adds another before any write.
func TestTwoFreshNodes(t *testing.T) {
	t.Parallel()
	a := proc.NewNode(t, "node1", stable).Start().WaitReady(proc.Timeout)
	b := proc.NewNode(t, "node2", stable).Start().WaitReady(proc.Timeout)
	a.MustDo("RAFT.JOIN", "node2", b.Raft)
	proc.Eventually(t, proc.Timeout, "both are voters", func() error {
		s, err := b.Status()
		if err == nil && (s.Voters() != 2 || s.LeaderID != "node1") {
			err = fmt.Errorf("%d voters, leader %q", s.Voters(), s.LeaderID)
		}
		return err
	})
	a.MustDo("SET", "k", "v")
	if got := b.ReadOnly().Get(ctx, "k").Val(); got != "v" {
		t.Errorf("node2 has k = %q, want v", got)
	}
}

// Leadership can be transferred to a named node or to any node.
func TestTransfer(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	old, target := c.Leader(), c.Follower()
	target.MustDo("RAFT.TRANSFER", target.ID)
	if now := c.Leader(); now != target {
		t.Errorf("leader is %s, want %s", now.ID, target.ID)
	}
	start := time.Now()
	target.MustDo("RAFT.TRANSFER")
	if now := c.Leader(); now == target {
		t.Errorf("%s is still the leader after %s", now.ID, time.Since(start))
	}
	old.MustDo("RAFT.TRANSFER", old.ID)
	if _, err := old.Do("RAFT.TRANSFER", "nobody"); err == nil {
		t.Error("leadership did not move")
	}
	c.Leader().MustDo("SET", "k", "v")
}
