//go:build integration

package regions

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The chosen learner is lost right after its promotion, and returns once the other has been promoted without it.
func TestSupersededPromotionRetires(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 2)
	awaitCopies(old, west)
	kill(old.Nodes[0], west[1])
	request := fmt.Sprintf(`{"Attempt":"first","Cluster":%q,"Learners":[{"ID":"west2","Raft":%q}]}`, status(t, west[0]).ClusterID, west[1].Raft)
	west[0].MustDo("RAFT.PROMOTE", "PREPARE", "first", "west1")
	_, _ = west[0].Do("RAFT.PROMOTE", "COMMIT", request) // the restart can overtake the reply
	awaitRole(t, "leader", west[0])
	kill(west[0])

	awaitRole(t, "learner", west[1].Start())
	wantTool(t, 0, "is replaced by", west[1:], "promote", "--isolated", "--without", "west1", "--accept", "minority", "--wait", "1m")
	awaitReply(t, west[1], "OK", "SET", "later", "yes")
	awaitRole(t, "retired", west[0].Start())
	wantTool(t, 0, "have the data: west1", west[:1], "failback", "--learners-only", "--wait", "1m")
	awaitReply(t, west[0], "yes", "RAFT.READ", "LOCAL", "GET", "later")
}

// Until its notice arrives, the replaced cluster has a leader, and perhaps a learner, as after a failback.
func TestFailbackIgnoresReplacedCluster(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	east, learners := old.Nodes, addLearners(t, old, 2)
	promoted, leftOut := learners[0], learners[1]
	kill(east[0], leftOut)
	wantTool(t, 1, "add --accept minority; nothing was changed", learners[:1], "promote", "--isolated", "--without", leftOut.ID)
	wantTool(t, 0, "is replaced by", learners[:1], "promote", "--isolated", "--without", leftOut.ID, "--accept", "minority", "--wait", "1m")
	awaitReply(t, promoted, "OK", "SET", "later", "yes")
	kill(promoted)

	awaitRole(t, "leader", east[0].Start())
	awaitRole(t, "learner", leftOut.Start())
	wantTool(t, 1, "node1 to retire", east, "failback", "--wait", "2s")

	awaitRole(t, "leader", promoted.Start())
	wantTool(t, 0, "the voters are node1", east, "failback", "--wait", "1m")
	awaitReply(t, east[0], "yes", "GET", "later")
}

// A failback is interrupted when the node has dropped its old users, but has not been added. The node then delays each
// login by its leader wait, which is longer than the tools wait for other nodes.
func TestFailbackResumesWithoutUsers(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1, "--leader-wait", "6s")
	east, west := old.Nodes, addLearners(t, old, 1)
	east[0].MustDo("ACL", "SETUSER", "default", "resetpass", ">secret")
	east[0].SetPassword("secret")
	west[0].SetPassword("secret")
	awaitCopies(old, west)
	kill(east...)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	awaitRole(t, "retired", east[0].Start())
	_, _ = east[0].Do("RAFT.PROMOTE", "REJOIN", status(t, west[0]).ClusterID, west[0].Raft) // the restart can overtake the reply
	awaitReply(t, east[0], "lacks its cluster's users", "AUTH", "secret")
	wantTool(t, 1, "node1 has no data, and is waiting for the leader", east, "promote", "--isolated")
	wantTool(t, 0, "the voters are node1", east, "failback", "--via", west[0].RESP, "--wait", "2m")
}
