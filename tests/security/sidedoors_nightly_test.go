//go:build nightly

package security

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// During an upgrade, users change through every node, whichever binary leads each group, and replicas stay identical.
func TestUserChangesAcrossBinaries(t *testing.T) {
	t.Parallel()
	start := func(flags ...string) *proc.Cluster {
		old := proc.NewNode(t, "old", flags...)
		old.Binary = proc.BuildVersion12(t)
		return proc.StartClusterOf(t, old, proc.NewNode(t, "new", flags...))
	}
	home, g2 := start(), start("--group", "g2")
	home.Node("new").MustDo("ACL", "SETUSER", "first")
	s := proc.ShardedOf(t, home)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Nodes[0].Raft)
	s.WaitBalanced()
	previous := "first"
	for round, leaders := range [][2]string{{"old", "new"}, {"new", "new"}, {"new", "old"}} {
		for i, group := range []*proc.Cluster{home, g2} {
			if leader := group.Leader(); leader.ID != leaders[i] {
				awaitReply(t, leader, "OK", "RAFT.TRANSFER", leaders[i])
			}
		}
		for i, n := range slices.Concat(home.Nodes, g2.Nodes) {
			user := fmt.Sprint("user", round, "-", i)
			awaitReply(t, n, "OK", "ACL", "SETUSER", user, "on")
			awaitReply(t, n, " <nil>", "ACL", "DELUSER", previous)
			previous = user
		}
		for _, n := range g2.Nodes {
			awaitReply(t, n, "[default "+previous+"]", "ACL", "USERS")
		}
		g2.WantSameState()
	}
}
