//go:build integration

package cluster

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A learner replicates and serves reads but does not vote. It cannot restore a lost quorum, and its
// absence does not affect a healthy cluster.
func TestLearner(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	learner := proc.NewNode(t, "learner", stable).Start().WaitReady(proc.Timeout)
	c.Leader().MustDo("RAFT.JOIN", "learner", learner.Raft, "LEARNER")
	keys := proc.Fill(t, c.Client(), "k", 200)
	c.WaitCaughtUp(learner)
	proc.WantKeys(t, []*proc.Node{learner}, keys)
	s, err := learner.Status()
	proc.Must(t, err)
	if m, _ := s.Member("learner"); s.Role != "learner" || m.Role != "learner" || s.Voters() != 3 {
		t.Errorf("role %q, listed as %q, %d voters; want learner and 3", s.Role, m.Role, s.Voters())
	}

	learner.Kill() // no effect on the voters
	c.Leader().MustDo("SET", "without the learner", "1")
	learner.Start()
	c.WaitCaughtUp(learner)

	follower := c.Follower()
	leader := c.Leader()
	for _, n := range c.Nodes {
		if n != leader && n != follower {
			n.Kill()
		}
	}
	c.Leader().MustDo("SET", "two of three", "1")
	follower.Kill()
	if _, err := leader.Do("SET", "one of three and a learner", "1"); err == nil {
		t.Error("a write was acknowledged by one voter of three and a learner")
	}
	if _, err := leader.Do("GET", "two of three"); err == nil {
		t.Error("a read was answered by one voter of three and a learner")
	}
	follower.Start()
	c.Leader().MustDo("SET", "again two", "1")

	c.Add(learner)
	c.Leader().MustDo("RAFT.JOIN", "learner", learner.Raft) // promote to voter
	proc.Eventually(t, proc.Timeout, "the learner is a voter", func() error {
		s, err := c.Leader().Status()
		if err == nil && s.Voters() != 4 {
			err = fmt.Errorf("%d voters", s.Voters())
		}
		return err
	})
}
