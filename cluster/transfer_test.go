package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A target that waits for its disk for longer than an election timeout still takes over, and the
// transfer must report success.
func TestTransferToSlowDisk(t *testing.T) { simulate(t, testTransferToSlowDisk) }
func testTransferToSlowDisk(t *testing.T) {
	nodes := heldTrio(t)
	slow, leader := nodes[0], nodes[1]
	must(t, slow.Transfer(background(t), "n2"))
	leader.write(t, "SET k v")
	slow.read(t, "GET k")

	release := slow.hold.start()
	defer release()
	ended := make(chan error, 1)
	go func() { ended <- leader.Transfer(background(t), "n1") }()
	eventually(t, "n1 campaigns", func() bool { return slow.state.Raft.Load().State() == raft.Candidate })
	time.Sleep(leader.timing.Heartbeat * 11 / 10) // that is how long its disk takes
	release()
	must(t, <-ended)
	if now := leaderOf(t, nodes); now != slow {
		t.Errorf("%s leads, want n1", now.cfg.NodeID)
	}
}
