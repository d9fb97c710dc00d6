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

// topology is what clients are told about the cluster. Making it never waits for another
// node.
type topology struct {
	// master is the leader, or the last known one during an election. This node is it only
	// while it leads: a node that is cut off must not attract clients. Zero if there is none.
	master    api.MemberStatus
	known     bool // master leads at the moment, as far as this node knows
	reachable bool // master has an address for this client
	// others are the other members with an address for this client, learners included. Those that
	// answer come first.
	others []api.MemberStatus
}

// lastLeader is the last known leader, to show during an election.
type lastLeader struct{ atomic.Pointer[system.Member] }

func (s caller) topology() topology {
	var t topology
	leader, self, known := s.Replicator.Leader()
	switch last := s.srv.leader.Load(); {
	case known:
		t.master.Member, t.known = leader, true
		if self {
			s.srv.leader.Store(nil)
		} else {
			s.srv.leader.Store(&leader)
		}
	case last != nil:
		t.master.Member = *last
	}
	for _, m := range s.Replicator.Members() {
		if m.ID == t.master.ID {
			m.Member = t.master.Member
			t.master = m
		} else if _, port := s.Endpoint(m.Member); port != 0 {
			t.others = append(t.others, m)
		}
	}
	slices.SortStableFunc(t.others, func(a, b api.MemberStatus) int { return bit(down(&a)) - bit(down(&b)) })
	if t.known {
		t.master.Alive, t.master.Missed = true, false
	}
	_, port := s.Endpoint(t.master.Member)
	t.reachable = port != 0
	return t
}

// servable says whether there is a leader with an address for this client.
func (t *topology) servable() bool { return t.known && t.reachable }

// electionWait bounds how long a client that asks for the leader waits for the end of an
// election, which takes less than a second on a LAN. Most clients have a longer timeout;
// ioredis, with one second, asks the next node.
const electionWait = 1500 * time.Millisecond

// settled waits for a leader, up to electionWait, and returns the topology. A client that is
// told about a dead leader may go on using it for long: go-redis keeps the slots for 60 s.
func (s caller) settled() topology {
	t := s.topology()
	if t.servable() || s.InExec() {
		return t
	}
	s.Block(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, electionWait)
		defer cancel()
		again := time.NewTicker(leaderlessPause)
		defer again.Stop()
		for !t.servable() {
			select {
			case <-s.srv.Cluster.Changed():
			case <-again.C:
			case <-ctx.Done():
				return
			}
			t = s.topology()
		}
	})
	return t
}

// nodes are the master, the other members, and always this node: clients look for the line
// that says "myself", and lettuce fails without exactly one.
func (s caller) nodes(t *topology) []api.MemberStatus {
	var all []api.MemberStatus
	if t.reachable || t.master.ID != "" && !s.Port().Outside {
		all = append(all, t.master)
	}
	all = append(all, t.others...)
	for i := range all {
		if all[i].ID == s.NodeID {
			return all
		}
	}
	me := system.Member{ID: s.NodeID, RESP: net.JoinHostPort("", strconv.Itoa(s.srv.Listening().Port))}
	return append(all, api.MemberStatus{Member: me, Alive: true}) // not yet a member
}
