//go:build integration || race

package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/takeover"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

// ledByOutsider returns a simulation without faults, and its leader, which is not in the core.
func ledByOutsider(t *testing.T, voters int) (*simulation, fault) {
	s := newSimulation(t, 1, voters)
	must(t, s.nodes[0].running().Transfer(background(t), s.outsiders[0].id))
	time.Sleep(time.Second)
	return s, fault{s, t.Name(), s.outsiders[0]}
}

func (s *simulation) term() (highest uint64) {
	for _, n := range s.nodes {
		highest = max(highest, n.running().state.Raft.Load().CurrentTerm())
	}
	return highest
}

// runUntilServed is like runPermanentFaults, but returns once the core has served for 6 s without a pause. It suits
// faults that interrupt the service at once, until the cluster has dealt with them.
func (s *simulation) runUntilServed(inject func()) (outage time.Duration) {
	const steady = 6 * time.Second
	earliest := time.Now().Add(steady)
	return s.runPhase(inject, func() bool {
		return time.Now().After(earliest) && !slices.ContainsFunc(s.core, func(n *simNode) bool {
			_, writes := s.clients.longestOutage(n, true, time.Now().Add(-steady))
			_, reads := s.clients.longestOutage(n, false, time.Now().Add(-steady))
			return max(writes, reads) > time.Second
		})
	})
}

// The leader commits with the other voters, so Raft keeps it. It has the highest priority, and an operator asks
// for it, but it must not get leadership back.
func TestTakeoverFromLeaderWithOneBadLink(t *testing.T) {
	tests := map[string]struct {
		voters int
		direction
		memnet.Impairment
	}{
		"cut":                    {3, both, memnet.Impairment{Cut: true}},
		"cut with five voters":   {5, outbound, memnet.Impairment{Cut: true}},
		"loses entries":          {3, outbound, memnet.Impairment{MaxPacket: 1400}},
		"loses forwarded writes": {3, inbound, memnet.Impairment{MaxPacket: 1400}},
		"low bandwidth":          {3, outbound, memnet.Impairment{Rate: 10 << 10}},
	}
	for name, tt := range tests {
		t.Run(name, simulated(func(t *testing.T) {
			s, leader := ledByOutsider(t, tt.voters)
			term := s.term()
			outage := s.runPermanentFaults(func() {
				leader.impair(s.core[:1], tt.direction, tt.Impairment)
				leader.node.raisePriority()
				repeatTransfers(leader)
			})
			if got := s.term() - term; outage > 3*time.Second || got != 1 {
				t.Errorf("got %d elections and no writes for %v, want one election within 3s", got, outage)
			}
		}))
	}
}

// No other leader would serve these voters better.
func TestNoTakeoverForVoterOutsideAnyMajority(t *testing.T) {
	tests := map[string]struct {
		voters int
		inject func(f fault)
	}{
		"all its links are bad": {3, func(f fault) { f.impair(f.others(), both, memnet.Impairment{MaxPacket: 1400}) }},
		"its disk is slow":      {3, func(f fault) { f.node.disk.inject(diskFault{stores: allStores, latency: 900 * ms}) }},
		"it reaches one follower of five voters": {5, func(f fault) {
			cut := slices.DeleteFunc(f.others(), func(n *simNode) bool { return n == f.core[1] })
			f.impair(cut, both, memnet.Impairment{Cut: true})
		}},
	}
	for name, tt := range tests {
		t.Run(name, simulated(func(t *testing.T) {
			s := newSimulation(t, 1, tt.voters)
			must(t, s.nodes[0].running().Transfer(background(t), s.core[0].id))
			term := s.term()
			tt.inject(fault{s, name, s.outsiders[0]})
			time.Sleep(8 * time.Second)
			if got := s.term(); got != term {
				t.Errorf("the term rose from %d to %d", term, got)
			}
		}))
	}
}

// The voter needs a snapshot, which would take 40 s from the leader.
func TestTakeoverDuringSlowSnapshot(t *testing.T) { simulate(t, testTakeoverDuringSlowSnapshot) }
func testTakeoverDuringSlowSnapshot(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	behind := fault{s, "catching up", s.core[0]}
	restart := behind.missWrites(true)
	leader.impair(s.core[:1], outbound, memnet.Impairment{Rate: 50 << 10})
	restart()
	if outage := s.runUntilServed(func() {}); outage > 5*time.Second {
		t.Errorf("no writes for %v, want at most 5s", outage)
	}
}

func TestLeaderWithSlowDisk(t *testing.T) {
	for name, shared := range map[string]bool{"gives way": false, "stays if all disks are slow": true} {
		t.Run(name, simulated(func(t *testing.T) {
			s, leader := ledByOutsider(t, 3)
			for _, n := range s.nodes {
				if shared || n == leader.node {
					n.disk.inject(diskFault{stores: allStores, latency: 400 * ms})
				}
			}
			time.Sleep(maxOutage) // the others have only just started, and count as unsettled at first
			if got := s.leader(); got == nil || (got == leader.node) != shared {
				t.Errorf("%s leads; before, %s did", got, leader.node)
			}
		}))
	}
}

func TestHungLeaderNominatesSuccessor(t *testing.T) { simulate(t, testHungLeaderNominatesSuccessor) }
func testHungLeaderNominatesSuccessor(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	leader.node.disk.inject(diskFault{stores: allStores, hung: true})
	eventually(t, "the leader notices", leader.node.running().disk.Hung)
	time.Sleep(leader.node.running().timing.Heartbeat / 3) // no timeout has expired yet
	if got := s.leader(); !slices.Contains(s.core, got) {
		t.Errorf("%s leads, want one of %v", got, s.core)
	}
}

// An election on these disks takes longer than the link stays up, so the leader must not keep trying.
func TestLeaderOnFlappingLinkGivesWay(t *testing.T) { simulate(t, testLeaderOnFlappingLinkGivesWay) }
func testLeaderOnFlappingLinkGivesWay(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	for _, n := range s.core {
		n.disk.inject(diskFault{stores: allStores, latency: 100 * ms})
	}
	for range 12 {
		leader.impair(s.core, both, memnet.Impairment{Cut: true})
		time.Sleep(320 * ms)
		s.heal(func(*effect) bool { return true })
		time.Sleep(450 * ms)
	}
	eventually(t, "a leader", func() bool { return s.leader() != nil })
	if got := s.leader(); got == leader.node {
		t.Errorf("%s still leads, in term %d", got, s.term())
	}
}

// The only voter that reaches both others has recently been a bad leader itself.
func TestTakeoverByVoterOnProbation(t *testing.T) { simulate(t, testTakeoverByVoterOnProbation) }
func testTakeoverByVoterOnProbation(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	s.core[1].running().commitMonitor.PutOnProbation(s.term() - 1)
	cut := func() { leader.impair(s.core[:1], both, memnet.Impairment{Cut: true}) }
	if outage := s.runUntilServed(cut); outage > 3*time.Second {
		t.Errorf("no writes for %v, want at most 3s", outage)
	}
}

// Without probation, the old leader's longer log could win it the next election.
func TestTakeoverPutsCutOffLeaderOnProbation(t *testing.T) {
	simulate(t, testTakeoverPutsCutOffLeaderOnProbation)
}
func testTakeoverPutsCutOffLeaderOnProbation(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	candidate := s.core[0].running()
	from, _ := candidate.state.LeaderTerm()
	leader.impair(s.core[:1], both, memnet.Impairment{Cut: true})
	must(t, candidate.leaderWatcher.HandleTakeOver(background(t), takeover.Request{From: from}))
	eventually(t, "the old leader is on probation", leader.node.running().commitMonitor.Health.GaveWay.Load)
}

// The next entries arrive before the candidate has stored the previous ones, so its Raft loop is never idle.
func TestTakeoverByBusyFollower(t *testing.T) { simulate(t, testTakeoverByBusyFollower) }
func testTakeoverByBusyFollower(t *testing.T) {
	s, leader := ledByOutsider(t, 5)
	busy, term := s.core[0], s.term()
	busy.disk.inject(diskFault{stores: logStore, latency: 150 * ms})
	time.Sleep(time.Second)
	must(t, busy.running().leaderWatcher.HandleTakeOver(background(t), takeover.Request{From: replica.LeaderTerm{Leader: leader.node.id, Term: term}}))
	eventually(t, "an election", func() bool { return s.term() > term })
}

// The probes' budget must follow a round trip that has risen since the nodes started.
func TestTakeoverAfterLinksSlowDown(t *testing.T) { simulate(t, testTakeoverAfterLinksSlowDown) }
func testTakeoverAfterLinksSlowDown(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	s.delayAllLinks(50 * ms)
	time.Sleep(2 * time.Second)
	s.runUntilServed(func() { leader.impair(s.core[:1], both, memnet.Impairment{Cut: true}) })
}

// A leader that stalls repeatedly is elected again each time, so its term is shorter than two surveys.
func TestTakeoverFromLeaderWithShortTerms(t *testing.T) {
	simulate(t, testTakeoverFromLeaderWithShortTerms)
}
func testTakeoverFromLeaderWithShortTerms(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	node := leader.node.running()
	s.runUntilServed(func() {
		leader.impair(s.core[:1], both, memnet.Impairment{Cut: true})
		s.every(300*ms, func(ctx context.Context) {
			if term, leads := node.leadership.Serving(); leads {
				node.trans.Resign(ctx, term)
				node.trans.CampaignNext(ctx)
			}
		})
	})
}

// The leader's Raft loop is stuck in a read of the log, so it cannot step down. The voter with the shorter log keeps
// following its heartbeats. The other voter is already in a later term, so it refuses to take over from that leader.
func TestTakeoverFromLeaderWithStuckLoop(t *testing.T) {
	simulate(t, testTakeoverFromLeaderWithStuckLoop)
}
func testTakeoverFromLeaderWithStuckLoop(t *testing.T) {
	s := newSimulation(t, 1, 3)
	stuck, ahead, behind := s.outsiders[0], s.core[0], fault{s, "cut", s.core[1]}
	must(t, s.nodes[0].running().Transfer(background(t), ahead.id))
	ahead.disk.inject(diskFault{stores: logStore, latency: 100 * ms})
	time.Sleep(time.Second)
	behind.impair(behind.others(), both, memnet.Impairment{Cut: true})
	time.Sleep(300 * ms)

	// A new leader's loop reads the entries of the previous term when they commit.
	for waited := time.Duration(0); stuck.running().state.Raft.Load().State() != raft.Leader; waited += ms {
		if waited == maxOutage {
			t.Fatalf("%s does not win an election", stuck)
		}
		if waited%time.Second == 0 {
			stuck.running().trans.CampaignNext(background(t))
		}
		time.Sleep(ms)
	}
	time.Sleep(10 * ms) // its first entry is sent, but not yet stored
	stuck.disk.inject(diskFault{stores: logReads, hung: true})
	s.heal(func(*effect) bool { return true })
	s.runUntilServed(func() {
		time.Sleep(400 * ms)
		ahead.running().trans.Resign(background(t), s.term()+1) // as after a lost election
	})
}
