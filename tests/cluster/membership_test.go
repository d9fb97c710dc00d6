package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// checkLeadersLeave removes two leaders from a cluster of four that has the given keys.
func checkLeadersLeave(t *testing.T, c *proc.Cluster, keys []string) {
	old := c.Leader()
	c.Follower().MustDo("RAFT.LEAVE", old.ID)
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

// Two nodes that both have data refuse to merge in either direction, and both keep serving.
func TestTwoClustersRefuseEachOther(t *testing.T) {
	t.Parallel()
	a := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	b := proc.NewNode(t, "node2").Start().WaitReady(proc.Timeout)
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

// Leadership can be transferred to a named node or to any node.
func testTransfer(t *testing.T, c *proc.Cluster) {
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
