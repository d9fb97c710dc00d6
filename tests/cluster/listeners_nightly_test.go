//go:build integration && nightly

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A cluster client works with any leader when only some members forward.
func TestMembersInDifferentModes(t *testing.T) {
	t.Parallel()
	single := proc.NewNode(t, "node2", "--follower-mode", "forward")
	c := proc.StartClusterOf(t, proc.NewNode(t, "node1"), single, proc.NewNode(t, "node3"))
	client := c.Client()
	for i, n := range []*proc.Node{single, c.Nodes[2], single, c.Nodes[0]} {
		c.Leader().MustDo("RAFT.TRANSFER", n.ID)
		if got, err := client.Incr(ctx, "n").Result(); got != int64(i+1) {
			t.Fatalf("with leader %s: %d, %v", n.ID, got, err)
		}
	}
	proc.Must(t, has(single.MustDo("GET", "n"), "4"))
}
