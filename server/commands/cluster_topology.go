package commands

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// topology is the layout of this node's group, as reported to a client. It is built from local state.
type topology struct {
	// master is the leader, or the last known leader during an election; zero if there is none. A
	// node reports itself as master only while it is the leader, so that a partitioned node does
	// not attract clients.
	master      api.MemberStatus
	leaderKnown bool // master is the current leader, as far as this node knows
	reachable   bool // master has an address this client can use
	// others are the remaining members, except distant learners, that have an address this client can
	// use. Responsive members come first.
	others    []api.MemberStatus
	atLearner bool // this node is a permanent learner, so its clients may be near other learners
}

// lastLeader is the last known leader, reported during an election.
type lastLeader struct{ atomic.Pointer[system.Member] }

// record remembers the current leader, unless it is this node.
func (l *lastLeader) record(leader system.Member, self bool) {
	if self {
		l.Store(nil)
	} else {
		l.Store(&leader)
	}
}

func (s caller) topology() topology {
	var t topology
	leader, self, known := s.shared.Replicator.Leader()
	switch last := s.srv.leader.Load(); {
	case known:
		t.master.Member, t.leaderKnown = leader, true
		s.srv.leader.record(leader, self)
	case last != nil && !s.isRetired():
		t.master.Member = *last
	}
	for _, m := range s.shared.Replicator.Members() {
		t.atLearner = t.atLearner || m.ID == s.shared.NodeID && m.IsLearner()
		if m.ID == t.master.ID {
			m.Member = t.master.Member
			t.master = m
		} else if _, port := s.Endpoint(m.Member); port != 0 && !m.Distant {
			t.others = append(t.others, m)
		}
	}
	slices.SortStableFunc(t.others, func(a, b api.MemberStatus) int { return boolToInt(isDown(&a)) - boolToInt(isDown(&b)) })
	if t.leaderKnown {
		t.master.Alive, t.master.Missed = true, false
	}
	_, port := s.Endpoint(t.master.Member)
	t.reachable = port != 0
	return t
}

// isRetired reports whether a promotion has replaced this node's cluster. Whatever layout the node remembers would
// send clients to that cluster.
func (s caller) isRetired() bool { return s.shared.Users.Table().IsRetired() }

// hasReachableLeader reports whether there is a leader that this client can reach.
func (t *topology) hasReachableLeader() bool { return t.leaderKnown && t.reachable }

// electionWait bounds how long a topology query waits for an election, which takes under a second
// on a LAN. Most clients time out later; ioredis gives up after one second and asks the next node.
const electionWait = 1500 * time.Millisecond

// awaitTopology waits up to electionWait for a leader and returns the topology. Reporting a dead
// leader is costly: go-redis caches the slot map for 60s.
func (s caller) awaitTopology() topology { return s.awaitLeader(electionWait) }

func (s caller) awaitLeader(timeout time.Duration) topology {
	t := s.topology()
	if t.hasReachableLeader() || s.InExec() || s.isRetired() {
		return t
	}
	s.Block(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		ticker := time.NewTicker(leaderlessPollInterval)
		defer ticker.Stop()
		for !t.hasReachableLeader() {
			select {
			case <-s.srv.inspector.Changed():
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
			t = s.topology()
		}
	})
	return t
}

// nodes returns the master and the other members. It always includes this node, because the Lettuce
// client fails unless exactly one line of CLUSTER NODES is flagged "myself".
func (s caller) nodes(t *topology) []api.MemberStatus {
	var all []api.MemberStatus
	if t.reachable || t.master.ID != "" && !s.Port().Outside {
		all = append(all, t.master)
	}
	all = append(all, t.others...)
	for i := range all {
		if all[i].ID == s.shared.NodeID {
			return all
		}
	}
	me := system.Member{ID: s.shared.NodeID, RESP: net.JoinHostPort("", strconv.Itoa(s.srv.Listening().Port))}
	return append(all, api.MemberStatus{Member: me, Alive: true}) // not yet a member
}
