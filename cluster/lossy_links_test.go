//go:build integration || race

package cluster

import (
	"slices"
	"testing"
	"time"
)

// Raft's own backoff would have grown to 10 s.
func TestHealedFollowerCatchesUpAtOnce(t *testing.T) {
	for name, snapshot := range map[string]bool{"entries": false, "snapshot": true} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes, links := needsSnapshot(t)
			if !snapshot {
				nodes[2].run(t, "n3")
				settle(t, nodes...)
			}
			links.limitInto(2, 1400)
			if snapshot {
				nodes[2].run(t, "n3")
			}
			nodes[0].writeNoise(t, 1)
			time.Sleep(time.Minute) // simulated
			if snapshot {
				nodes[0].dropLog(t)
			}
			links.limitInto(2, 0)
			// An attempt that began before the repair fails after 3 s.
			wantWithin(t, 4*time.Second, "n3 catches up", func() bool { return nodes[2].lastIndex() == nodes[0].lastIndex() })
			nodes[0].write(t, "SET k w")
			settle(t, nodes...)
			if got := nodes[0].Local().Syncs.Full; got != 1 {
				t.Errorf("n3 has installed %d snapshots, want 1", got)
			}
		}))
	}
}

// A follower that is receiving a snapshot is needed for the majority.
func TestSnapshotTransferYieldsToMajority(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(badLinks)
		rate  int64
		limit time.Duration
	}{
		"the leader is cut off":              {func(l badLinks) { l.limitPackets(0, 1) }, 20 << 10, 4 * time.Second},
		"the leader loses large packets":     {func(l badLinks) { l.limitPackets(0, 1400) }, 80 << 10, 5 * time.Second},
		"the leader has only that slow link": {func(l badLinks) { l[0][1].cut(); l[1][0].cut() }, 20 << 10, 13 * time.Second},
	} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes, links := needsSnapshot(t)
			preventTakeovers(nodes[:2])
			links.throttleInto(2, tt.rate)
			nodes[2].run(t, "n3")
			time.Sleep(3 * time.Second) // simulated; the snapshot has 1 MiB
			links[1][2].rate.Store(0)
			tt.fault(links)
			go nodes[0].do(0, words(setOfSize(1500)))
			wantWithin(t, tt.limit, "another node leads", anyServes(nodes[1:]))
			links.throttleInto(2, 0)
		}))
	}
}

func TestLeaderThatLosesLargePacketsGivesWay(t *testing.T) {
	for name, size := range map[string]int{"three voters": 3, "five voters": 5} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := append(threeNodes(t), newNode(t, "n4"), newNode(t, "n5"))[:size]
			nodes[0].priority = 10
			links := clusterWithLinks(t, nodes...)
			vetoTakeovers(nodes)
			term := termOf(nodes[0])
			links.limitPackets(0, 1400)
			stop := watchWrites(t, nodes, setOfSize(1500))
			time.Sleep(20 * time.Second) // simulated; a priority takes effect in 8 s
			if got := stop(); got > 3*time.Second {
				t.Fatalf("no write for %v, want at most 3 s", got)
			}
			leader := leaderOf(t, nodes)
			if leader == nodes[0] || termOf(leader) != term+1 {
				t.Errorf("%s leads in term %d, want another node in term %d", leader.cfg.NodeID, termOf(leader), term+1)
			}
			if got := leader.Local().Commits; got.Stalled || !slices.Equal(got.Stuck, []string{"n1"}) {
				t.Errorf("the leader reports %+v, want only n1 stuck", got)
			}
			links.limitPackets(0, 0)
			time.Sleep(30 * time.Second)
			eventually(t, "the repaired node leads again", func() bool { return leaderOf(t, nodes) == nodes[0] })
		}))
	}
}
