package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
)

// reopen stops a node and opens it again without starting it, so it stays in the loading state.
func (tn *testNode) reopen(t *testing.T, change func(*Config)) {
	t.Helper()
	cfg := tn.cfg
	change(&cfg)
	tn.stop(t)
	tn.machine = fsm.New()
	n, err := Open(cfg, tn.machine)
	must(t, err)
	tn.Node = n
}

// scout starts polling for leader hints and waits for the first.
func (tn *testNode) scout(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tn.PollLeaderHints(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	eventually(t, "it knows the leader", func() bool {
		_, _, known := tn.Leader()
		return known
	})
}

// Without the ports, SENTINEL would return a port that replies MOVED, and external clients would
// get no address.
func TestLoadingNodeKnowsTheOthersPorts(t *testing.T) {
	simulate(t, testLoadingNodeKnowsTheOthersPorts)
}
func testLoadingNodeKnowsTheOthersPorts(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	want, id := api.Ports{Forward: "127.0.0.1:7", Outside: "db.example:9"}, others[1].cfg.NodeID
	others[1].reopen(t, func(c *Config) { c.Ports = want })
	must(t, others[1].Start())
	eventually(t, "the leader knows them", func() bool { return leader.Ports(id) == want })
	others[0].reopen(t, func(*Config) {})
	others[0].scout(t)
	if got := others[0].Ports(id); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A replaced password must not be accepted during an election.
func TestACLHintOutlastsLeader(t *testing.T) { simulate(t, testACLHintOutlastsLeader) }
func testACLHintOutlastsLeader(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	tn := others[0]
	tn.reopen(t, func(*Config) {})
	start := time.Now()
	tn.scout(t)
	leader.trans.Handle(rpc.KindLeaderHint, false, func(context.Context, transport.Peer, []byte) ([]byte, error) {
		return nil, api.ErrNoLeader
	})
	eventually(t, "it knows no leader", func() bool {
		_, _, known := tn.Leader()
		return !known
	})
	if _, ok := tn.LeaderACLRevision(); !ok && time.Since(start) < 3*time.Second {
		t.Error("it has forgotten what the leader said of the users")
	}
	eventually(t, "it gives up that word in the end", func() bool {
		_, ok := tn.LeaderACLRevision()
		return !ok
	})
}

// A diverged node never catches up. If it kept polling, an ACL change would lock out all its
// clients.
func TestDivergedNodeStopsPolling(t *testing.T) { simulate(t, testDivergedNodeStopsPolling) }
func testDivergedNodeStopsPolling(t *testing.T) {
	_, _, others := longTimeoutTrio(t)
	others[0].divergence.Marker.Store(&datadir.Divergence{})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if others[0].PollLeaderHints(ctx); ctx.Err() != nil {
		t.Error("it goes on asking")
	}
}

// A loading node may need a barrier, for example to recheck a wrong password.
func TestBarrierWhileLoadingEnds(t *testing.T) { simulate(t, testBarrierWhileLoadingEnds) }
func testBarrierWhileLoadingEnds(t *testing.T) {
	_, _, others := longTimeoutTrio(t)
	others[0].reopen(t, func(c *Config) { c.LeaderWait = 10 * time.Millisecond })
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := others[0].FollowerBarrier(ctx); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("got %v, want %v", err, api.ErrNoLeader)
	}
}
