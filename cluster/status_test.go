package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A member that is down is not shown as a follower. But the status still says whether it
// has a vote.
func TestStatusOfDeadMembers(t *testing.T) { simulate(t, testStatusOfDeadMembers) }
func testStatusOfDeadMembers(t *testing.T) {
	nodes := trio(t)
	leader := leaderOf(t, nodes)
	l := newNode(t, "learner")
	l.run(t, "learner")
	if err := leader.Join(background(t), api.JoinRequest{ID: "learner", Raft: l.addr, Learner: true}); err != nil {
		t.Fatal(err)
	}
	status := func(id string) api.MemberStatus {
		for _, m := range leader.Status(background(t)).Nodes {
			if m.ID == id {
				return m
			}
		}
		return api.MemberStatus{}
	}
	voter := nodes[0]
	if voter == leader {
		voter = nodes[1]
	}
	for _, tt := range []struct {
		tn    *testNode
		role  api.Role
		votes bool
	}{{voter, api.Follower, true}, {l, api.Learner, false}} {
		id := tt.tn.cfg.NodeID
		is := func(role api.Role, alive bool) func() bool {
			return func() bool {
				m := status(id)
				return m.Role == role && m.Alive == alive && m.Voter == tt.votes
			}
		}
		eventually(t, id+" follows", is(tt.role, true))
		tt.tn.stop(t)
		if !is(api.Down, false)() {
			t.Errorf("%s is stopped, and said to be %+v", id, status(id))
		}
		eventually(t, id+" is unreachable", func() bool { return leader.Status(background(t)).Unreachable[id] != "" })
		tt.tn.run(t, id)
		eventually(t, id+" responds", func() bool {
			st := leader.Status(background(t))
			responds := slices.ContainsFunc(st.Nodes, func(m api.MemberStatus) bool { return m.ID == id && m.Reachable })
			if responds && st.Unreachable[id] != "" {
				t.Fatalf("%s responds, but is reported as unreachable: %s", id, st.Unreachable[id])
			}
			return responds
		})
		eventually(t, id+" follows again", is(tt.role, true))
	}
}

// CachedStatus has the followers' current indexes, and neither it nor AskResponsive waits for a member that hangs.
func TestStatusWithoutWaiting(t *testing.T) { simulate(t, testStatusWithoutWaiting) }
func testStatusWithoutWaiting(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	id := follower.cfg.NodeID
	cached := func() api.MemberStatus {
		start, nodes := time.Now(), leader.CachedStatus().Nodes
		if took := time.Since(start); took > api.ResponseTimeout/2 {
			t.Errorf("CachedStatus took %v", took)
		}
		return nodes[slices.IndexFunc(nodes, func(m api.MemberStatus) bool { return m.ID == id })]
	}
	eventually(t, "a poll", func() bool { return cached().Reachable && cached().Knows > 0 })

	resume := hang(t, follower, leader)
	leader.write(t, "SET k v")
	index := leader.machine.Applied().Index
	eventually(t, "an index that no poll has reported", func() bool { return cached().MatchIndex >= index })
	eventually(t, "a missed poll", func() bool { return !cached().Reachable })
	answers := leader.Queries.AskResponsive(background(t), "unknown", nil)
	for _, a := range answers {
		if down := errors.Is(a.Err, api.ErrMemberDown); down != (a.Node == id) || len(answers) != 2 {
			t.Errorf("%s, one of %d, answered %v while %s hangs", a.Node, len(answers), a.Err, id)
		}
	}
	resume()
	eventually(t, "the member's return", func() bool { return cached().Reachable })
}
