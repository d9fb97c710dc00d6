//go:build integration

package regions

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// promoteFirst starts learners, and promotes the first while the others are down.
func promoteFirst(t *testing.T, learners int) (west []*proc.Node) {
	t.Helper()
	old := proc.StartCluster(t, 1)
	west = addLearners(t, old, learners)
	old.Leader().MustDo("SET", "kept", "yes")
	promoteAlone(t, old, west)
	awaitReply(t, west[0], "OK", "SET", "first", "yes")
	return west
}

func promoteAlone(t *testing.T, old *proc.Cluster, west []*proc.Node) {
	t.Helper()
	awaitCopies(old, west)
	request := api.PromoteRequest{Attempt: "first", Cluster: status(t, west[0]).ClusterID, HasGroups: len(promotionState(t, west[0]).Groups) > 0}
	for _, n := range west[1:] {
		request.Learners = append(request.Learners, promotionState(t, n).Self)
	}
	kill(old.Nodes...)
	kill(west[1:]...)
	commit(t, west[0], request)
}

// commit promotes n, whether or not the other learners are running.
func commit(t *testing.T, n *proc.Node, request api.PromoteRequest) {
	t.Helper()
	text, err := json.Marshal(request)
	proc.Must(t, err)
	n.MustDo("RAFT.PROMOTE", "PREPARE", request.Attempt, n.ID)
	_, _ = n.Do("RAFT.PROMOTE", "COMMIT", text) // the restart can overtake the reply
	awaitRole(t, "leader", n)
}

func promotionState(t *testing.T, n *proc.Node) (s api.PromotionState) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the state of "+n.ID, func() error {
		reply, err := n.Do("RAFT.PROMOTE", "STATE")
		if err != nil {
			return err
		}
		return json.Unmarshal(fmt.Append(nil, reply), &s)
	})
	return s
}

func awaitState(t *testing.T, n *proc.Node, what string, ok func(api.PromotionState) bool) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, n.ID+" "+what, func() error {
		if !ok(promotionState(t, n)) {
			return errors.New("not yet")
		}
		return nil
	})
}

// loseLeaderOfEmpty kills a promoted leader once follower has moved its data aside. The leader's snapshot is
// unreadable until then, so the follower has received nothing.
func loseLeaderOfEmpty(t *testing.T, leader, follower *proc.Node) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(leader.Dir, "promoted-*", "snapshots", "*"))
	if len(files) != 1 {
		t.Fatalf("got the snapshots %v, want one", files)
	}
	data, err := os.ReadFile(files[0])
	proc.Must(t, err)
	proc.Must(t, os.Truncate(files[0], 0))
	cluster := promotionState(t, leader).Cluster
	awaitState(t, follower.Start(), "moves its data aside", func(s api.PromotionState) bool { return s.Cluster == cluster })
	kill(leader)
	proc.Must(t, os.WriteFile(files[0], data, 0o600))
}

func TestPromoteAgainAfterDataWasMovedAside(t *testing.T) {
	t.Parallel()
	west := promoteFirst(t, 3)
	loseLeaderOfEmpty(t, west[0], west[1])
	awaitRole(t, "learner", west[2].Start())
	awaitRole(t, "retired", west[1]) // promote waits only briefly for a node that is already restarting
	wantTool(t, 0, "only these nodes have: west1. Those writes are lost", west[1:], "promote", "--isolated", "--without", "west1", "--wait", "1m")
	awaitReply(t, west[1], "yes", "RAFT.READ", "LOCAL", "GET", "kept")
	awaitRole(t, "retired", west[0].Start())
}

// A standby never returns to the replaced cluster, even after a restart, but follows the promoted learner again.
func TestStandbyServesNothing(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 2)
	old.Leader().MustDo("SET", "k", "old")
	promoteAlone(t, old, west)
	awaitReply(t, west[0], "OK", "SET", "k", "new")
	loseLeaderOfEmpty(t, west[0], west[1])
	awaitRole(t, "leader", old.Nodes[0].Start())
	awaitRole(t, "retired", west[1])
	kill(west[1])
	awaitRole(t, "retired", west[1].Start())
	for _, args := range [][]any{{"GET", "k"}, {"SET", "k", "lost"}, {"RAFT.READ", "LOCAL", "GET", "k"}, {"CLUSTER", "SLOTS"}} {
		wantReply(t, west[1], "CLUSTERDOWN This node is retired", args...)
	}
	wantTool(t, 1, "the old quorum still answers", west[1:], "promote", "--dry-run", "--without", "west1", "--accept", "minority")

	awaitRole(t, "leader", west[0].Start())
	awaitReply(t, west[1], "new", "RAFT.READ", "LOCAL", "GET", "k")
}

// The old voter has retired and keeps running, and the only other learner votes when the promoted one is lost.
func TestPromoteAgainAfterItHasFinished(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 2)
	kill(old.Nodes...)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	awaitRole(t, "retired", old.Nodes[0].Start())
	awaitReply(t, west[0], "OK", "SET", "first", "yes")
	kill(west[0])
	awaitState(t, west[1], "has no leader", func(s api.PromotionState) bool { return s.Leader == "" })
	wantTool(t, 0, "is replaced by", west[1:], "promote", "--isolated", "--without", "west1", "--accept", "minority", "--wait", "1m")
	awaitReply(t, west[1], "yes", "GET", "first")
}

// The first promoted learner returns while the second is down, and the other learners follow it.
func TestLaterPromotionRecallsItsLearners(t *testing.T) {
	t.Parallel()
	west := promoteFirst(t, 4)
	first, second, others := west[0], west[1], west[2:]
	kill(first)
	awaitRole(t, "learner", second.Start(), others[0].Start(), others[1].Start())
	request := api.PromoteRequest{Attempt: "second", Cluster: promotionState(t, second).Cluster, Without: []string{first.ID}}
	for _, n := range others {
		request.Learners = append(request.Learners, promotionState(t, n).Self)
	}
	kill(others...)
	commit(t, second, request)
	awaitReply(t, second, "OK", "SET", "second", "yes")
	kill(second)
	first.Start()
	awaitRole(t, "follower", others[0].Start(), others[1].Start())

	second.Start()
	awaitRole(t, "retired", first)
	for _, n := range others {
		awaitReply(t, n, "[<nil> yes]", "RAFT.READ", "LOCAL", "MGET", "first", "second")
	}
}

// One learner has become the second voter, and the other has not heard of the promotion.
func TestPromoteAgainAfterDataWasReceived(t *testing.T) {
	t.Parallel()
	west := promoteFirst(t, 3)
	awaitRole(t, "follower", west[2].Start())
	awaitState(t, west[2], "votes", func(s api.PromotionState) bool {
		_, voters := s.Voters()
		return len(voters) == 2
	})
	kill(west[0], west[2])
	proc.Must(t, os.RemoveAll(filepath.Join(west[2].Dir, "users.json"))) // as before its first read barrier
	awaitRole(t, "learner", west[1].Start())
	awaitState(t, west[2].Start(), "has loaded", func(s api.PromotionState) bool { return s.Followed })
	wantTool(t, 1, "is running, so it must take part", west[2:], "promote", "--isolated", "--without", "west1,west2", "--wait", "1m")
	wantTool(t, 0, "is replaced by", west[1:], "promote", "--isolated", "--without", "west1", "--wait", "1m")
	awaitReply(t, west[1], "[yes yes]", "RAFT.READ", "LOCAL", "MGET", "kept", "first")
	awaitRole(t, "retired", west[0].Start())
}

// The home group already lists the first promotion, which the second does not descend from.
func TestPromoteGroupAgain(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1)
	old, home := s.Groups["g2"], s.Home.Nodes[0]
	west := addLearners(t, old, 2, "--group", "g2")
	awaitReply(t, old.Nodes[0], "OK", "SET", "a", "old")
	promoteAlone(t, old, west)
	awaitReply(t, home, "OK", "RAFT.PROMOTE", "GROUPS", "g2", west[0].Raft)
	awaitReply(t, west[0], "old", "GET", "a")
	loseLeaderOfEmpty(t, west[0], west[1])
	awaitRole(t, "retired", west[1]) // promote waits only briefly for a node that is already restarting

	again := []string{"promote", "--isolated", "--without", "g2/west1", "--accept", "minority", "--wait", "1m"}
	wantTool(t, 1, "run RAFT.GROUP ADD g2", west[1:], again...)
	awaitReply(t, home, "OK", "RAFT.GROUP", "ADD", "g2", west[1].Raft)
	wantTool(t, 0, "accepts writes", west[1:], again...)
	awaitReply(t, west[1], "old", "SET", "a", "new", "GET")
}
