//go:build integration || race

package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/memnet"
)

// Only the voter with the slow disk reaches both others. It must not give leadership back for its disk.
func TestBadLinkOutweighsSlowDisk(t *testing.T) { simulate(t, testBadLinkOutweighsSlowDisk) }
func testBadLinkOutweighsSlowDisk(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	term := s.term()
	s.core[1].disk.inject(diskFault{stores: logStore, latency: 350 * ms})
	s.runPermanentFaults(func() { leader.impair(s.core[:1], both, memnet.Impairment{Cut: true}) })
	time.Sleep(24 * time.Second)
	if got := s.term() - term; got != 1 {
		t.Errorf("got %d elections, want one", got)
	}
}

// settleAway is like moveAway, but returns once the node has started long enough ago and all ends know the distance.
func (s *simulation) settleAway(n *simNode, roundTrip time.Duration) {
	s.moveAway(n, roundTrip)
	time.Sleep(5 * time.Second)
	knows := func(a, b *simNode) bool { return a == b || a.running().peers.Liveness.Distance(b.id) >= roundTrip }
	for end := time.Now().Add(maxUnrest); slices.ContainsFunc(s.nodes, func(m *simNode) bool { return !knows(n, m) || !knows(m, n) }); time.Sleep(100 * ms) {
		if time.Now().After(end) {
			s.t.Fatalf("the distance to %s is not measured within %v", n, maxUnrest)
		}
	}
}

func TestDistantVoterMayLead(t *testing.T) {
	for _, roundTrip := range []time.Duration{120 * ms, 500 * ms} {
		for name, choose := range map[string]func(*simulation){
			"transfer": func(s *simulation) { must(s.t, s.leader().running().Transfer(s.ctx, s.distant.id)) },
			"priority": func(s *simulation) { s.distant.raisePriority() },
		} {
			t.Run(roundTrip.String()+"/"+name, simulated(func(t *testing.T) {
				s, _ := ledByOutsider(t, 3)
				s.settleAway(s.core[0], roundTrip)
				term := s.term()
				choose(s)
				time.Sleep(25 * time.Second)
				if got := s.leader(); got != s.distant || s.term() != term+1 {
					t.Errorf("%s leads after %d elections, want %s after one", got, s.term()-term, s.distant)
				}
			}))
		}
	}
}

func TestLeaderThatCannotApply(t *testing.T) {
	for name, fault := range map[string]diskFault{"hung": {hung: true}, "slow": {latency: 400 * ms}} {
		t.Run(name, simulated(func(t *testing.T) {
			s, leader := ledByOutsider(t, 3)
			term := s.term()
			fault.stores = applierFiles
			outage := s.runPermanentFaults(func() { leader.breakDisk(fault) })
			if got := s.term() - term; got != 1 || outage > 3*time.Second || s.leader() == leader.node {
				t.Errorf("%s leads after %d elections and %v without writes, want another node after one within 3s", s.leader(), got, outage)
			}
			s.clients.awaitReplies(maxReplyTime)
		}))
	}
}

// The leader's entry is in the Machine, so its client is answered only if the node gives up on the entry.
func TestLeaderHungInMachine(t *testing.T) { simulate(t, testLeaderHungInMachine) }
func testLeaderHungInMachine(t *testing.T) {
	nodes := trio(t)
	resume, outcome := make(chan struct{}), make(chan error, 1)
	release := sync.OnceFunc(func() { close(resume) })
	defer release()
	nodes[0].machine.OnSignals(slowEntry{func() { <-resume }})
	submit(nodes[0].Node, func(_ []byte, err error) { outcome <- err }, words("INCR n"))
	wantWithin(t, 3*time.Second, "another node leads", anyServes(nodes[1:]))
	wantUnknown(t, <-outcome)
	release()
	leaderOf(t, nodes).write(t, "INCR n")
	if got := nodes[0].read(t, "GET n"); got != "$1\r\n2\r\n" {
		t.Errorf("GET n = %q, want 2", got)
	}
}

func TestEntryThatIsSlowEverywhereKeepsLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		settle(t, nodes...)
		term := termOf(nodes[0])
		for i, took := range []time.Duration{40 * time.Second, 20 * time.Second, 30 * time.Second} {
			nodes[i].machine.OnSignals(slowEntry{sync.OnceFunc(func() { time.Sleep(took) })})
		}
		outcome := make(chan error, 1)
		submit(nodes[0].Node, func(_ []byte, err error) { outcome <- err }, words("INCR n"))
		if err := <-outcome; err != nil || termOf(nodes[0]) != term {
			t.Errorf("got %v in term %d, want success in term %d", err, termOf(nodes[0]), term)
		}
	})
}

// The leader commits with one follower, but cannot read the entries that the other one has missed.
func TestLeaderThatCannotReadItsLog(t *testing.T) { simulate(t, testLeaderThatCannotReadItsLog) }
func testLeaderThatCannotReadItsLog(t *testing.T) {
	s, leader := ledByOutsider(t, 3)
	restart := fault{s, "catching up", s.core[0]}.missWrites(true)
	time.Sleep(time.Second)
	leader.breakDisk(diskFault{stores: snapshotReads | logReads, hung: true})
	restart()
	if outage := s.runUntilServed(func() {}); outage > 5*time.Second {
		t.Errorf("no writes for %v, want at most 5s", outage)
	}
}

// The voter no longer knows the leader, so only a survey shows whose distance it must allow for.
func TestTakeoverFromUnknownDistantLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 3)
		s.settleAway(leader.node, 120*ms)
		cut := fault{s, "partition", s.core[0]}
		cut.impair(cut.others(), both, memnet.Impairment{Cut: true})
		time.Sleep(3 * time.Second)
		s.runUntilServed(func() {}) // heals only the link within the core
	})
}

// Only the voter with the slow disk reaches all others. It would lose an election, because its log is always shorter.
func TestTakeoverBySlowVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 5)
		slow := s.core[2]
		slow.disk.inject(diskFault{stores: logStore, latency: 450 * ms})
		time.Sleep(5 * time.Second)
		term := s.term()
		s.runPermanentFaults(func() {
			leader.impair(s.core[:1], both, memnet.Impairment{Cut: true})
			fault{s, "partition", s.outsiders[1]}.impair(s.core[1:2], both, memnet.Impairment{Cut: true})
		})
		if got := s.leader(); got != slow || s.term() != term+1 {
			t.Errorf("%s leads after %d elections, want %s after one", got, s.term()-term, slow)
		}
	})
}

// A poll of the paused voter times out, which must not delay the leader's checks of the others.
func TestStalledLeaderWithPausedVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 5)
		outage := s.runUntilServed(func() {
			s.outsiders[1].host.Pause()
			leader.breakDisk(diskFault{stores: logReads, hung: true})
		})
		if outage > 3*time.Second {
			t.Errorf("no writes for %v, want at most 3s", outage)
		}
	})
}

// The new leader's only follower cannot answer a heartbeat before it has stored the term.
func TestNewLeaderWaitsForSlowFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 3)
		s.core[1].disk.inject(diskFault{stores: allStores, latency: 300 * ms})
		time.Sleep(5 * time.Second)
		term := s.term()
		must(t, leader.node.running().Transfer(s.ctx, s.core[0].id))
		leader.node.crash()
		time.Sleep(10 * time.Second)
		if got := s.core[0].running().state.Term(); got != term+1 {
			t.Errorf("got %d elections, want one", got-term)
		}
	})
}

// The near follower's timeouts suit the leader, but its election needs the distant voter.
func TestFastFailoverWithDistantVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 3)
		s.settleAway(s.core[1], 250*ms)
		term := s.term()
		outage := s.runPermanentFaults(func() { leader.node.crash() })
		if got := s.core[0].running().state.Term() - term; got != 1 || outage > 3500*ms {
			t.Errorf("got %d elections and no writes for %v, want one election within 3.5s", got, outage)
		}
	})
}

// A former leader's request to campaign arrives after the transfer has ended.
func TestLateTimeoutNowIsIgnored(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 3)
		term := s.term()
		for _, target := range []*simNode{leader.node, s.core[1]} {
			must(t, s.core[0].running().trans.AskToCampaign(s.ctx, target.id))
		}
		time.Sleep(time.Second)
		if got := s.term(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// The follower's fault begins after its short probe of the near voter, and during its long probe of the leader.
func TestSurveyOutlivesNearLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, faulty := ledByOutsider(t, 3)
		s.settleAway(s.core[0], 400*ms)
		must(t, faulty.node.running().Transfer(s.ctx, s.distant.id))
		time.Sleep(5 * time.Second)
		term := s.term()
		faulty.impair(s.core[:1], both, memnet.Impairment{Cut: true})
		time.Sleep(1900 * ms) // a probe over the cut link fails after 2 s
		faulty.impair(s.core[1:], inbound, memnet.Impairment{MaxPacket: 1400})
		time.Sleep(10 * time.Second)
		if got := s.distant.running().state.Term(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// A near leader cannot send the follower a snapshot, and the follower's only other majority includes a distant voter.
func TestTakeoverNeedsDistantVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 5)
		s.settleAway(s.core[0], 120*ms)
		restart := fault{s, "catching up", s.core[1]}.missWrites(true)
		time.Sleep(2 * time.Second)
		s.outsiders[1].crash()
		leader.breakDisk(diskFault{stores: snapshotReads, hung: true})
		restart()
		s.runUntilServed(func() {})
	})
}

// The preferred voter stores its vote too slowly to win. Each winner would transfer leadership to it again.
func TestPreferredVoterThatCannotWin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, _ := ledByOutsider(t, 5)
		term := s.term()
		s.core[0].disk.inject(diskFault{stores: voteStore, latency: 900 * ms})
		s.core[0].raisePriority()
		time.Sleep(time.Minute)
		if got := s.term() - term; got > 3 {
			t.Errorf("the term rose by %d, want one attempt", got)
		}
	})
}

// The hung voter answers polls, but no request for its vote. A candidate that has lost must not wait for it.
func TestElectionWithHungRaftLoop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, leader := ledByOutsider(t, 3)
		leader.breakDisk(diskFault{stores: logReads, hung: true})
		time.Sleep(5 * time.Second)
		outage := s.runUntilServed(func() {
			for _, n := range s.core {
				s.tasks.Go(func() { n.running().trans.CampaignNext(s.ctx) }) // splits the vote
			}
		})
		if outage > 3*time.Second {
			t.Errorf("no writes for %v, want at most 3s", outage)
		}
	})
}
