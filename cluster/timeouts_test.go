package cluster

import (
	"fmt"
	"testing"
	"time"
)

// wantStable writes and reads for a while, idles, and does so again. The term must not change.
func wantStable(t *testing.T, nodes []*testNode) {
	t.Helper()
	leader := leaderOf(t, nodes)
	term := termOf(leader)
	for range 2 {
		for range 5 {
			leader.write(t, "INCR n")
			othersOf(nodes, leader)[0].read(t, "GET n")
		}
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			for _, tn := range nodes {
				if now, known := tn.state.LeaderTerm(); !known || now.Term != term {
					t.Fatalf("%s knows the leader %+v, want %s in term %d", tn.cfg.NodeID, now, leader.cfg.NodeID, term)
				}
			}
		}
	}
}

func TestTimeoutsFollowDistance(t *testing.T) {
	deaths := map[string]func(*testing.T, *testNode){
		"exit":    func(t *testing.T, tn *testNode) { tn.stop(t) },
		"silence": func(_ *testing.T, tn *testNode) { tn.region.cut.Store(true) },
	}
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond} {
		for how, kill := range deaths {
			t.Run(fmt.Sprint(roundTrip, "/", how), simulated(func(t *testing.T) {
				w := newWorld(t, roundTrip)
				nodes := []*testNode{w.newRegion().newNode("n1"), w.newRegion().newNode("n2"), w.newRegion().newNode("n3")}
				startTrio(t, nodes)
				eventually(t, "three voters", func() bool { return len(nodes[1].state.Voters()) == 3 && len(nodes[2].state.Voters()) == 3 })
				wantStable(t, nodes)
				leader := leaderOf(t, nodes)
				start, rest := time.Now(), othersOf(nodes, leader)
				kill(t, leader)
				leaderOf(t, rest)
				t.Logf("no leader for %v", time.Since(start))
				wantWithin(t, 5*roundTrip+time.Second, "the old leader has stepped down", func() bool { return !anyServes([]*testNode{leader})() })
				wantStable(t, rest)
			}))
		}
	}
}

func TestLeaderLastsOnSlowDisks(t *testing.T) {
	for _, sync := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(sync.String(), simulated(func(t *testing.T) {
			nodes := threeNodes(t)
			for _, tn := range nodes {
				tn.diskLatency = 2 * sync // bbolt syncs twice
			}
			startTrio(t, nodes)
			eventually(t, "three voters", func() bool { return len(nodes[1].state.Voters()) == 3 && len(nodes[2].state.Voters()) == 3 })
			wantStable(t, nodes)
		}))
	}
}

// One distant voter does not slow down the failover between the others.
func TestDistantFollowerLeavesTimeoutsAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		w := newWorld(t, 300*time.Millisecond)
		near := w.newRegion()
		nodes := []*testNode{near.newNode("n1"), near.newNode("n2"), w.newRegion().newNode("n3")}
		startTrio(t, nodes)
		eventually(t, "three voters", func() bool { return len(nodes[2].state.Voters()) == 3 })
		wantStable(t, nodes)
		for i, want := range []time.Duration{300 * time.Millisecond, 300 * time.Millisecond, 1500 * time.Millisecond} {
			if got := nodes[i].state.Raft.Load().ReloadableConfig().ElectionTimeout; got != want {
				t.Errorf("the election timeout of n%d is %v, want %v", i+1, got, want)
			}
		}
	})
}
