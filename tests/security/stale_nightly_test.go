//go:build nightly

package security

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The previous release writes no users file until a user is logged.
func TestUpgradedMemberServesWithoutAQuorum(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2"} {
		n := proc.NewNode(t, id, "--requirepass", password)
		n.Binary, n.Password = proc.BuildVersion12(t), password
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	n := c.Follower()
	awaitReply(t, c.Leader(), "OK", "SET", "k", "stored")
	awaitReply(t, n, "stored", "RAFT.READ", "LOCAL", "GET", "k")
	n.MustDo("RAFT.SNAPSHOT")
	for _, n := range nodes {
		n.Kill()
	}
	n.Binary = proc.Build(t)
	awaitReply(t, n.Start(), "stored", "RAFT.READ", "LOCAL", "GET", "k")
	wantOnlyErrors(t, dialAs(t, n, "", "").last("RAFT.READ LOCAL GET k")())
}
