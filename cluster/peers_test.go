package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
)

// Members with different --network settings each warn once but still form a cluster, as during a
// rolling change of the setting.
func TestNetworkMismatchWarning(t *testing.T) { simulate(t, testNetworkMismatchWarning) }
func testNetworkMismatchWarning(t *testing.T) {
	const warning = "member has a different --network"
	a, b := newNode(t, "n1"), newNode(t, "n2")
	b.network = replica.WAN
	logs := map[*testNode]*logText{a: {}, b: {}}
	for tn, log := range logs {
		tn.logs = log
		tn.run(t, tn.dir[len(tn.dir)-2:])
	}
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
		t.Fatal(err)
	}
	for _, log := range logs {
		eventually(t, "a warning", func() bool { return log.count(warning) > 0 })
	}
	a.peers.PollAll()
	b.peers.PollAll()
	for tn, log := range logs {
		if n := log.count(warning); n != 1 {
			t.Errorf("%s warned %d times, want once", tn.cfg.NodeID, n)
		}
	}
}

func TestUnknownNetworkIsRefused(t *testing.T) {
	if n, err := Open(Config{NodeID: "n1", DataDir: t.TempDir(), Network: "moon"}, fsm.New()); err == nil {
		n.Stop(background(t))
		t.Error("there are timeouts for the moon")
	}
}
