package cluster

import (
	"errors"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// A cluster of one is killed after each of its first steps, and must keep all acknowledged writes.
func TestKillSingle(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "single").Start().WaitReady(proc.Timeout)
	n.Kill() // still uninitialized
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "a", "1")
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if got := n.MustDo("GET", "a"); got != "1" {
		t.Errorf("GET a = %v, want 1", got)
	}
	n.MustDo("RAFT.SNAPSHOT")
	n.MustDo("SET", "b", "2")
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if a, b := n.MustDo("GET", "a"), n.MustDo("GET", "b"); a != "1" || b != "2" {
		t.Errorf("after a snapshot and a kill: a = %v, b = %v, want 1 and 2", a, b)
	}
}

// A node comes back with all its addresses changed while the others run. They learn the new
// addresses from it.
func testRestartWithNewAddresses(t *testing.T, c *proc.Cluster) {
	keys := proc.Fill(t, c.Client(), "k", 100)
	moved := c.Follower()
	moved.Term()
	moved.Raft, moved.RESP, moved.HTTP = ports.Free(t), ports.Free(t), ports.Free(t)
	moved.Start()
	c.WaitCaughtUp(moved)
	proc.Eventually(t, proc.Timeout, "all nodes know the new addresses", func() error {
		for _, n := range c.Nodes {
			s, err := n.Status()
			if err != nil {
				return err
			}
			if m, _ := s.Member(moved.ID); m.RESP != moved.RESP || m.HTTP != moved.HTTP || m.Raft != moved.Raft {
				return errors.New(n.ID + " still has the old addresses")
			}
		}
		return nil
	})
	proc.WantKeys(t, c.Nodes, keys)
}
