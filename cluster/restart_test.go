package cluster

import (
	"testing"
)

// If the leader restarts immediately, its followers never see a refused connection.
func TestRestartedLeaderIsReplaced(t *testing.T) {
	simulate(t, testRestartedLeaderIsReplaced)
}
func testRestartedLeaderIsReplaced(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	leader.write(t, "SET k v")
	id := leader.cfg.NodeID
	open, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	// No more handshakes may follow: they would correct the address.
	eventually(t, "the leader is connected", func() bool {
		return leader.peers.Liveness.Alive(others[0].cfg.NodeID) && leader.peers.Liveness.Alive(others[1].cfg.NodeID)
	})
	before, _ := leader.state.LeaderTerm()
	for _, tn := range others {
		tn.book.Learn(id, open.Addr().String())
	}
	leader.stop(t)
	leader.run(t, id)
	for _, tn := range others {
		eventually(t, "each has evidence, or knows the next term", func() bool {
			return tn.elector.LeaderKnownDead(before) || tn.state.Raft.Load().CurrentTerm() > before.Term
		})
	}
	if got := leaderOf(t, others).read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// A clone of a live leader also announces a restart.
func TestRestartOfALivingLeaderIsNoEvidence(t *testing.T) {
	simulate(t, testRestartOfALivingLeaderIsNoEvidence)
}
func testRestartOfALivingLeaderIsNoEvidence(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	before, _ := leader.state.LeaderTerm()
	leader.elector.AnnounceRestart([]string{others[0].addr, others[1].addr})()
	for _, tn := range others {
		if ended, _ := tn.elector.LastEnded(); ended == before {
			t.Errorf("%s takes the leader for gone", tn.cfg.NodeID)
		}
	}
}

func TestNoTransferToStoppingNode(t *testing.T) { simulate(t, testNoTransferToStoppingNode) }
func testNoTransferToStoppingNode(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	others[0].AnnounceShutdown(background(t))
	eventually(t, "the other one is chosen", func() bool { return leader.transferer.Successor(background(t)) == others[1].cfg.NodeID })
	others[1].AnnounceShutdown(background(t))
	if _, err := leader.StepDown(background(t)); err == nil {
		t.Error("leadership went to a node that stops")
	}
}
