package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The library gives a handover up after an election timeout. If the successor only waits for its
// disk, it takes over all the same, and the operator must not be told otherwise.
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
	eventually(t, "n1 stands for election", func() bool { return slow.state.raft.Load().State() == raft.Candidate })
	time.Sleep(leader.timing.heartbeat * 11 / 10) // that is how long its disk takes
	release()
	must(t, <-ended)
	if now := leaderOf(t, nodes); now != slow {
		t.Errorf("%s leads, want n1", now.cfg.NodeID)
	}
}
