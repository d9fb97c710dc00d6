//go:build integration

package disk

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// With one voter dead, the leader must stop before the other follower has no space left for deletes.
func TestLastFollowerFillsUp(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{1024, 1024, 64}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		if c.Leader() == c.Nodes[1] {
			c.Nodes[0].Kill()
		} else {
			c.Nodes[1].Kill()
		}
		c.awaitWritable()
		c.fill(0)
		proc.Must(t, c.client.Del(ctx, "k0").Err())
		c.flush()
		c.awaitWritable()
	})
}

// The follower has its reserve free, and is only a few hundred entries behind.
func TestFollowerLacksSpaceForLeadersSnapshot(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{200, 200, 200}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		leader, short := c.Leader(), c.Follower()
		c.connect(leader)
		short.Kill()
		c.addKeys(0, 500)
		leader.MustDo("RAFT.SNAPSHOT")
		filler := leaveFree(t, short, 30<<20)
		short.Start()
		c.awaitStatus("tolerates no further failure", "the leader's snapshot found no space")

		other := c.Nodes[slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n != leader && n != short })]
		other.Kill()
		c.awaitStatus("No quorum has disk space")
		awaitDiskFull(t, leader, "k0")

		proc.Must(t, os.Remove(filler))
		c.awaitWritable()
		other.Start()
		c.awaitStatus("HEALTHY")
		c.crashAndVerify()
	})
}

// awaitStatus waits until the output of raftkv status has all the given phrases.
func (c *volumeCluster) awaitStatus(phrases ...string) {
	c.t.Helper()
	proc.Eventually(c.t, proc.Timeout, "the status", proc.WithBackoff(func() error {
		status := exec.Command(proc.Build(c.t), "status", "--node", c.client.Options().Addr)
		status.Env = proc.Environ()
		out, _ := status.CombinedOutput() // the exit status is the verdict
		for _, want := range phrases {
			if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
				return fmt.Errorf("got %s, want %q", out, want)
			}
		}
		return nil
	}))
}
