package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// longTimeoutTrio starts three nodes whose election timers do not fire during a test.
func longTimeoutTrio(t *testing.T) (nodes []*testNode, leader *testNode, others []*testNode) {
	t.Helper()
	nodes = trio(t)
	leader = leaderOf(t, nodes)
	eventually(t, "three voters that know the leader", func() bool {
		for _, tn := range nodes {
			if now, ok := tn.state.LeaderTerm(); !ok || now.Leader != leader.cfg.NodeID || len(tn.state.Voters()) != len(nodes) {
				return false
			}
		}
		return true
	})
	for _, tn := range nodes {
		useLongTimeouts(tn)
		if tn != leader {
			others = append(others, tn)
		}
	}
	return nodes, leader, others
}

func useLongTimeouts(tn *testNode) { tn.elector.Ballot.Timeouts.RaiseTo(time.Hour) }

// If the leader's process ends, it is replaced before any timer fires, and no
// acknowledged write is lost.
func TestFastFailover(t *testing.T) {
	simulate(t, testFastFailover)
}
func testFastFailover(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	leader.write(t, "SET k v")
	leader.stop(t)
	next := leaderOf(t, others)
	if next.cfg.NodeID != min(others[0].cfg.NodeID, others[1].cfg.NodeID) {
		t.Logf("%s leads, whose log was longer", next.cfg.NodeID)
	}
	if got := next.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
	next.write(t, "SET k w")
}

// An abstaining node leaves the election to the next candidate.
func TestAbstainerDoesNotCampaign(t *testing.T) { simulate(t, testAbstainerDoesNotCampaign) }
func testAbstainerDoesNotCampaign(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	leader.write(t, "SET k v")
	eventually(t, "both have it", func() bool { return others[0].state.Applied.Index.Load() == others[1].state.Applied.Index.Load() })
	shy, bold := others[0], others[1]
	if bold.cfg.NodeID < shy.cfg.NodeID {
		shy, bold = bold, shy
	}
	// The ranking reads the marker, not the candidacy, so the node must really be marked.
	must(t, shy.divergence.Set(datadir.Divergence{Index: shy.state.Applied.Index.Load()}))
	leader.stop(t)
	if got := leaderOf(t, others); got != bold {
		t.Errorf("%s leads, which asks for no votes", got.cfg.NodeID)
	}
}

// One follower's evidence is not enough to depose a leader.
func TestHealthyLeaderIsNotDeposed(t *testing.T) { simulate(t, testHealthyLeaderIsNotDeposed) }
func testHealthyLeaderIsNotDeposed(t *testing.T) {
	nodes, leader, others := longTimeoutTrio(t)
	now, _ := leader.state.LeaderTerm()
	// As if its address had once refused a connection because of the network.
	for _, tn := range others {
		tn.elector.MarkEnded(replica.LeaderTerm{}, time.Time{})
		tn.elector.MarkEnded(now, time.Now().Add(time.Hour))
	}
	if place, agreed := others[0].elector.PollVoters(background(t), now); !agreed || place > 1 {
		t.Fatalf("with evidence on both sides: place %d, agreed %v; the test is of no use", place, agreed)
	}
	others[1].elector.MarkEnded(replica.LeaderTerm{}, time.Time{})
	if _, agreed := others[0].elector.PollVoters(background(t), now); agreed {
		t.Error("one of three is a majority")
	}
	others[0].elector.FailOver(now)

	// Evidence from before the leader's last message does not count.
	for _, tn := range others {
		tn.elector.MarkEnded(replica.LeaderTerm{}, time.Time{})
		tn.elector.MarkEnded(now, time.Now())
	}
	leader.write(t, "SET k v")
	for _, tn := range others {
		eventually(t, "it hears of the write", func() bool { return tn.state.Applied.Index.Load() >= leader.state.Applied.Index.Load() })
		if tn.elector.LeaderKnownDead(now) {
			t.Errorf("%s takes a leader for gone that it has heard of since", tn.cfg.NodeID)
		}
		tn.elector.FailOver(now)
	}
	for _, tn := range nodes {
		if after, ok := tn.state.LeaderTerm(); !ok || after != now {
			t.Errorf("%s: %+v leads, want %+v as before", tn.cfg.NodeID, after, now)
		}
	}
}

// A leader steps down when its transfer target requests votes, and must not campaign against it.
func TestNoReclaimAfterTransfer(t *testing.T) {
	simulate(t, testNoReclaimAfterTransfer)
}
func testNoReclaimAfterTransfer(t *testing.T) {
	_, leader, _ := longTimeoutTrio(t)
	now, _ := leader.state.LeaderTerm()
	leader.transferer.LastTransferTerm.Store(now.Term)
	leader.trans.Mute(true)
	r := leader.state.Raft.Load()
	eventually(t, "it steps down", func() bool { return r.State() != raft.Leader })
	leader.elector.RegainLeadership(now.Term)
	if got := r.State(); got != raft.Follower {
		t.Errorf("it is a %s, want a follower", got)
	}
}

// manualStalls returns a StallDetector and a function that advances its clock in steps.
func manualStalls(t *testing.T) (p *clock.StallDetector, pass func(total, step time.Duration)) {
	t.Helper()
	var now, checks atomic.Int64
	p = clock.NewStallDetector(func() time.Duration { return time.Duration(now.Load()) }, ticker.MinPeriod)
	ctx, cancel := context.WithCancel(background(t))
	t.Cleanup(cancel)
	go p.Watch(ctx, ticker.NewTicker(), func() time.Duration {
		checks.Add(1)
		return ticker.MinPeriod
	})
	eventually(t, "the stall detector runs", func() bool { return checks.Load() > 1 })
	return p, func(total, step time.Duration) {
		for ; total > 0; total -= step {
			now.Add(int64(step))
			p.Check()
		}
	}
}

// A leader that stalled must not help a follower replace it, even if it was never a follower or has
// already stalled once in the same term.
func TestStalledLeaderDelaysPreVotes(t *testing.T) { simulate(t, testStalledLeaderDelaysPreVotes) }
func testStalledLeaderDelaysPreVotes(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	now, _ := leader.state.LeaderTerm()
	p, pass := manualStalls(t)
	s := &failover.Elector{State: leader.Node.state, Tasks: leader.Node.tasks, Log: leader.Node.log, Trans: leader.Node.trans, Timing: leader.Node.timing, Stalls: p}
	s.Init()
	s.Sender.Store(leader.elector.Sender.Load())
	holdsBack := func(tn *testNode) bool {
		return s.DelaysPreVote(&raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(tn.cfg.NodeID)}, Term: now.Term + 1})
	}
	pass(time.Second, time.Second)
	if !holdsBack(others[0]) {
		t.Error("it would grant a pre-vote if it stepped down just now")
	}
	pass(time.Minute, time.Millisecond)

	leader.transferer.LastTransferTerm.Store(now.Term) // prevents it from reclaiming leadership
	leader.trans.Mute(true)
	eventually(t, "it steps down", func() bool { return leader.state.Raft.Load().State() != raft.Leader })
	pass(time.Second, time.Second)
	if other, own := holdsBack(others[0]), holdsBack(leader); !other || own {
		t.Errorf("holds back a follower: %v, itself: %v; want only the follower", other, own)
	}
	if pass(s.Timing.Heartbeat, time.Millisecond); holdsBack(others[0]) {
		t.Error("it still holds back after a heartbeat timeout")
	}
}

// Evidence applies to one term, not to a later term of the same leader.
func TestEvidenceIsPerTerm(t *testing.T) { simulate(t, testEvidenceIsPerTerm) }
func testEvidenceIsPerTerm(t *testing.T) {
	_, leader, others := longTimeoutTrio(t)
	before, _ := leader.state.LeaderTerm()
	if err := leader.Transfer(background(t), others[0].cfg.NodeID); err != nil {
		t.Fatal(err)
	}
	if leaderOf(t, others) != others[0] {
		t.Fatal("not transferred")
	}
	s := others[1].elector
	s.MarkEnded(replica.LeaderTerm{}, time.Time{})
	s.MarkEnded(before, time.Now().Add(time.Hour))
	eventually(t, "the new leader is known", func() bool { now, ok := others[1].state.LeaderTerm(); return ok && now.Leader == others[0].cfg.NodeID })
	if s.LeaderKnownDead(before) {
		t.Error("the seat of an earlier leader is vacant though another leads")
	}
	if others[0].elector.LeaderKnownDead(before) || s.Report(background(t), replica.LeaderTerm{Leader: others[0].cfg.NodeID, Term: before.Term}).Gone {
		t.Error("testimony about a leadership that never was")
	}
}

// A learner never campaigns.
func TestLearnerDoesNotCampaign(t *testing.T) { simulate(t, testLearnerDoesNotCampaign) }
func testLearnerDoesNotCampaign(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2")}
	for _, tn := range nodes {
		tn.run(t, tn.dir[len(tn.dir)-2:])
	}
	nodes[0].write(t, "SET k v")
	if err := nodes[0].Join(background(t), api.JoinRequest{ID: "n2", Raft: nodes[1].addr, Learner: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the learner knows its leader", func() bool { _, ok := nodes[1].state.LeaderTerm(); return ok })
	now, _ := nodes[1].state.LeaderTerm()
	nodes[0].stop(t)
	eventually(t, "it has evidence", func() bool { return nodes[1].elector.ConfirmDead(background(t), now) })
	nodes[1].elector.FailOver(now)
	if got := nodes[1].state.Raft.Load().CurrentTerm(); got != now.Term || nodes[1].state.Raft.Load().State() != raft.Follower {
		t.Errorf("the learner is at term %d, want %d", got, now.Term)
	}
}
