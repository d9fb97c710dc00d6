//go:build integration

package regions

import (
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A learner loses its disk, bootstraps an empty cluster, and is retired. Its ID must be removed before it can return.
func TestFailbackOfRemovedLearner(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 1)
	east, west := c.Nodes[0], proc.NewNode(t, "west1")
	awaitReply(t, east, "OK", "SET", "kept", "yes")
	c.WaitCaughtUp(west.Start("--learner", "--join", east.Raft))
	signal(syscall.SIGSTOP, east)
	wipe(t, west)
	awaitReply(t, west.Start(), "OK", "SET", "empty", "yes")
	signal(syscall.SIGCONT, east)
	awaitRole(t, "retired", west)

	awaitReply(t, east, "OK", "RAFT.LEAVE", west.ID)
	wantTool(t, 0, "have the data: west1", []*proc.Node{west}, "failback", "--learners-only", "--wait", "1m")
	awaitReply(t, west, "yes", "RAFT.READ", "LOCAL", "GET", "kept")
}
