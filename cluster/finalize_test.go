package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm/feature"
)

// pendingTrio returns three nodes that run the current binary at an older cluster version. n1 leads.
func pendingTrio(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		tn.manualUpgrade = true
	}
	nodes[0].maxVersion = feature.LastAutomatic - 1
	startTrio(t, nodes)
	nodes[0].upgrade(t)
	for _, tn := range nodes {
		tn.awaitVersion(t, feature.LastAutomatic)
	}
	eventually(t, "n1 leads", func() bool { leaderOf(t, nodes).Transfer(background(t), "n1"); return leaderOf(t, nodes) == nodes[0] })
	return nodes
}

// wantPending checks that the nodes do not finalize by themselves.
func wantPending(t *testing.T, nodes []*testNode) {
	t.Helper()
	time.Sleep(5 * time.Second)
	for _, tn := range nodes {
		if at, requires := tn.machine.Version(), tn.state.Identity().ClusterVersion; at != feature.LastAutomatic || requires != at {
			t.Fatalf("%s is at version %d, and its directory requires %d", tn.cfg.NodeID, at, requires)
		}
	}
}

func TestFinalize(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := pendingTrio(t)
		upgrade := func(dryRun bool, from uint64) {
			t.Helper()
			got, err := nodes[1].Groups.Upgrade(background(t), dryRun)
			if want := (api.Upgrade{From: from, To: feature.Newest}); err != nil || got != want {
				t.Fatalf("got %+v, %v, want %+v", got, err, want)
			}
		}
		refused := func(reason string) {
			t.Helper()
			_, err := nodes[1].Groups.Upgrade(background(t), false)
			wantRefusal(t, "upgrade", err, reason, false)
		}
		upgrade(true, feature.LastAutomatic)
		nodes[2].stop(t)
		refused("n3 (no response)")
		nodes[2].maxVersion = feature.LastAutomatic
		nodes[2].run(t, "n3")
		wantPending(t, nodes)
		refused(fmt.Sprintf("n3 (supports up to %d)", feature.LastAutomatic))
		nodes[2].upgrade(t)
		wantPending(t, nodes)

		upgrade(false, feature.LastAutomatic)
		if got := nodes[0].machine.Version(); got != feature.Newest {
			t.Errorf("the leader is at version %d", got)
		}
		nodes[2].refusesOlderBinary(t)
		upgrade(false, feature.Newest)
	})
}

// One directory that has recorded the version is enough, whether or not its node leads after the crash.
func TestFinalizingResumesAfterCrash(t *testing.T) {
	for name, recorded := range map[string]int{"leader": 0, "follower": 2} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				nodes := pendingTrio(t)
				nodes[1].stop(t) // holds the upgrade up
				must(t, nodes[recorded].upgrader.Begin(feature.Newest))
				nodes[recorded].upgrade(t)
				nodes[1].run(t, "n2")
				for _, tn := range nodes {
					tn.awaitVersion(t, feature.Newest)
				}
			})
		})
	}
}

func TestUnfinishedUpgradeIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := pendingTrio(t)
		rpc.HandleAction(nodes[2].trans, membership.TopicPrepareVersion, false, func(context.Context, uint64) error { return api.Refusef("disk full") })
		if u, err := nodes[1].Groups.Upgrade(t.Context(), false); err != nil || !strings.Contains(u.Unfinished, "n3 (disk full)") {
			t.Fatalf("got %+v, %v", u, err)
		}
		for _, tn := range nodes {
			tn.stop(t)
		}
		for _, tn := range nodes {
			tn.run(t, tn.cfg.NodeID)
		}
		for _, tn := range nodes {
			tn.awaitVersion(t, feature.Newest)
		}
	})
}

func TestNewClusterNeedsNoFinalizing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := newNode(t, "n1")
		a.manualUpgrade = true
		a.run(t, "n1")
		for range 2 { // before and after the bootstrap
			if u, err := a.Groups.Upgrade(background(t), false); err != nil || u.From != feature.Newest || u.To != u.From {
				t.Errorf("got %+v, %v", u, err)
			}
			a.write(t, "SET k v")
		}
	})
}
