package cluster

import (
	"io"
	"slices"
	"syscall"
	"testing"
)

// A new leader holds messages for a member that just disconnected or restarted, whose subscribers
// would otherwise miss them. It does not wait for a process that has exited.
func TestPublisherAwaitsFollowers(t *testing.T) { simulate(t, testPublisherAwaitsFollowers) }
func testPublisherAwaitsFollowers(t *testing.T) {
	nodes := trio(t)
	leader := leaderOf(t, nodes)
	member := nodes[slices.IndexFunc(nodes, func(tn *testNode) bool { return tn != leader })]
	id := member.cfg.NodeID
	eventually(t, "the member has called", func() bool { return leader.trans.HasInbound(id) })
	for _, why := range []error{io.EOF, syscall.ECONNREFUSED} {
		leader.peers.Liveness.RecordFailure(id, why, true)
		if others := leader.publisher.followers(); !slices.Contains(others, id) {
			t.Errorf("after %v it waits for %q, and not for %s", why, others, id)
		}
	}
	eventually(t, "the member counts as alive", func() bool { return leader.publisher.hub.Alive(id) && leader.publisher.inGrace(id) })
	member.stop(t)
	eventually(t, "it waits for one member", func() bool { return len(leader.publisher.followers()) == 1 })
	if leader.publisher.hub.Alive(id) {
		t.Error("a member that has exited would get a grace period")
	}
}
