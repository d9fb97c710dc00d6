package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/secret"
)

// The first voter has invited a learner, and has missed the reply.
func TestInvitedLearnerDoesNotBlockBootstrap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, second, learner := newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")
		learner.isLearner = true
		join := []string{first.addr, second.addr, learner.addr, "expect=2"}
		first.run(t, "n1", join...)
		learner.run(t, "n3", join...)
		_, err := learner.lifecycle.AcceptInvitation(membership.Invitation{
			Cluster: first.state.Identity().UUID, Inviter: "n1", ID: "n3", Learner: true, Version: first.state.Version(), Seeds: []string{first.addr},
		}, secret.Proof{})
		if err != nil {
			t.Fatal(err)
		}
		second.run(t, "n2", join...)
		eventually(t, "all have joined", func() bool { return len(first.state.Voters()) == 2 && learner.RecoveryPoint().Known })
	})
}
