package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A snapshot catches up both an empty node and a node that was down while the others truncated
// their logs. The empty node joins as a learner, and is promoted.
func testSnapshotJoinAndLeave(t *testing.T, c *proc.Cluster) {
	client := c.Client()
	keys := proc.Fill(t, client, "early", 1000)

	lagging := c.Follower()
	lagging.Kill()
	keys = append(keys, proc.Fill(t, client, "meanwhile", 1000)...)
	snapshots := map[*proc.Node]int64{}
	for _, n := range c.Nodes {
		if n != lagging {
			n.MustDo("RAFT.SNAPSHOT")
			s, err := n.Status()
			proc.Must(t, err)
			if s.SnapshotIndex == 0 {
				t.Errorf("%s has no snapshot after RAFT.SNAPSHOT", n.ID)
			}
			snapshots[n] = s.SnapshotIndex
		}
	}
	keys = append(keys, proc.Fill(t, client, "afterwards", 100)...)

	lagging.Start()
	c.WaitCaughtUp(lagging)
	proc.WantKeys(t, []*proc.Node{lagging}, keys)

	fresh := proc.NewNode(t, "fresh").Start().WaitReady(proc.Timeout)
	c.Leader().MustDo("RAFT.JOIN", "fresh", fresh.Raft, "LEARNER")
	c.WaitCaughtUp(fresh)
	s, err := fresh.Status()
	proc.Must(t, err)
	if m, _ := s.Member("fresh"); s.Role != "learner" || m.Role != "learner" || s.Voters() != 3 {
		t.Errorf("role %q, listed as %q, %d voters; want learner and 3", s.Role, m.Role, s.Voters())
	}
	c.Add(fresh)
	for range 2 { // the command is idempotent
		c.Follower().MustDo("RAFT.JOIN", "fresh", fresh.Raft)
		c.WaitVoters(4)
	}
	s, err = fresh.Status()
	proc.Must(t, err)
	if want := snapshots[c.Leader()]; s.SnapshotIndex < want {
		t.Errorf("the fresh node's snapshot index is %d, want at least %d: no snapshot was installed", s.SnapshotIndex, want)
	}
	proc.WantKeys(t, c.Nodes, keys)

	// The installed snapshot survives a kill.
	fresh.Kill()
	lagging.Kill()
	fresh.Start()
	lagging.Start()
	c.WaitCaughtUp(fresh)
	c.WaitCaughtUp(lagging)
	proc.WantKeys(t, c.Nodes, keys)

	checkLeadersLeave(t, c, keys)
}
