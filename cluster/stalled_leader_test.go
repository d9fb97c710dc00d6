package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/takeover"
)

// limitPackets makes all links from and to a node lose large writes. A size of 0 repairs them.
func (links badLinks) limitPackets(node int, size int64) {
	for other := range links {
		links[node][other].maxSize.Store(size)
		links[other][node].maxSize.Store(size)
	}
}

// vetoTakeovers makes each node pose as a rival of any voter that would take over, so that the leader's own check
// decides. Unlike preventTakeovers, it leaves probes working.
func vetoTakeovers(nodes []*testNode) {
	for _, tn := range nodes {
		rpc.Handle(tn.trans, takeover.TopicIntent, false, func(context.Context, replica.LeaderTerm) (bool, error) { return true, nil })
	}
}

func termOf(tn *testNode) uint64 { return tn.state.Raft.Load().CurrentTerm() }

// The priority must not return leadership to a node that has caught up but still cannot send entries.
func TestLeaderThatGaveWayStaysFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		nodes[0].priority = 10
		links := clusterWithLinks(t, nodes...)
		vetoTakeovers(nodes)
		term := termOf(nodes[0])
		links[0][1].maxSize.Store(1400)
		links[0][2].maxSize.Store(1400)
		nodes[0].do(0, words(setOfSize(1500))) // ends with a redirect
		time.Sleep(30 * time.Second)           // simulated
		leader := leaderOf(t, nodes)
		if leader == nodes[0] || termOf(leader) != term+1 {
			t.Fatalf("%s leads in term %d, want another node in term %d", leader.cfg.NodeID, termOf(leader), term+1)
		}

		// It does campaign if it alone has the whole log, and the other voter may not copy it and lead.
		other := slices.Index(nodes, othersOf(nodes[1:], leader)[0])
		nodes[other].candidacy.Abstain(replica.HasDiverged, true)
		links.limitPackets(0, 0)
		links[slices.Index(nodes, leader)][other].maxSize.Store(1400)
		leader.write(t, setOfSize(1500))
		leader.stop(t)
		began := time.Now()
		if got := leaderOf(t, othersOf(nodes, leader)); got != nodes[0] || time.Since(began) > 5*time.Second {
			t.Errorf("%s leads after %v, want n1 within 5 s", got.cfg.NodeID, time.Since(began))
		}
	})
}

// Without a majority that could do better, the leader stays and every node reports the stall.
func TestStalledLeaderWithoutSuccessor(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		links := clusterWithLinks(t, nodes...)
		term := termOf(nodes[0])
		nodes[2].stop(t)
		links.limitPackets(0, 1400)
		go nodes[0].do(0, words(setOfSize(1500)))
		for _, want := range []bool{true, false} {
			eventually(t, "both nodes know whether entries commit", func() bool {
				return nodes[0].Local().Commits.Stalled == want && nodes[1].Local().Commits.Stalled == want
			})
			time.Sleep(5 * time.Second) // simulated
			links.limitPackets(0, 0)
		}
		if got := termOf(nodes[0]); got != term {
			t.Errorf("term %d, want %d", got, term)
		}
	})
}

func TestSlowCommitKeepsLeader(t *testing.T) {
	slowLinks := func(_ []*testNode, links badLinks) {
		for from := range links { // all of them, or a better connected voter would take over
			for to := range links {
				links[from][to].rate.Store(30 << 10)
			}
		}
	}
	for name, slowDown := range map[string]func([]*testNode, badLinks){
		"slow links": slowLinks,
		"slow links to older binaries": func(nodes []*testNode, links badLinks) {
			slowLinks(nodes, links)
			for _, tn := range nodes[1:] {
				tn.misreport(func(p *peer.Progress) { p.Intake = nil })
			}
		},
	} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := threeNodes(t)
			slowDown(nodes, clusterWithLinks(t, nodes...))
			term, began := termOf(nodes[0]), time.Now()
			nodes[0].write(t, setOfSize(180<<10))
			if took := time.Since(began); took < 5*time.Second || termOf(nodes[0]) != term {
				t.Errorf("the write took %v and ended in term %d, want at least 5 s and term %d", took, termOf(nodes[0]), term)
			}
		}))
	}
}
