package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func wantRefusal(t *testing.T, what string, err error, part string, final bool) {
	t.Helper()
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(refused.Reason, part) || refused.Final != final {
		t.Errorf("%s: got %#v, want a refusal with %q and Final = %v", what, err, part, final)
	}
}

// misreport changes the progress that a node reports to the others.
func (tn *testNode) misreport(change func(*peer.Progress)) {
	tn.trans.Handle(rpc.KindProgress, false, func(context.Context, transport.Peer, []byte) ([]byte, error) {
		p := tn.peers.Progress()
		change(&p)
		return json.Marshal(p)
	})
}

func TestLeaveKeepsAQuorum(t *testing.T) {
	for name, version := range map[string]uint64{"newest version": feature.Newest + 1, "leader without the check": feature.QuorumGuard} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := trioBelow(t, version)
			n1, n2, n3 := nodes[0], nodes[1], nodes[2]
			n2.stop(t)
			askers := []*testNode{n1, n3}
			if version == feature.QuorumGuard {
				askers = askers[1:]
				rpc.HandleAction(n1.trans, membership.TopicLeave, false, func(ctx context.Context, r membership.LeaveRequest) error {
					return n1.admin.HandleLeave(ctx, membership.LeaveRequest{ID: r.ID, Force: true})
				})
			}
			for _, at := range askers {
				for _, id := range []string{"n1", "n3", ""} {
					wantRefusal(t, fmt.Sprintf("leave %q at %s", id, at.cfg.NodeID), at.Leave(background(t), id), "needs 2 of 2 voters, but n2 does not answer", false)
				}
			}
			n1.write(t, "SET k v") // it still leads
			must(t, n3.Leave(background(t), "n2"))
			n1.write(t, "SET k w")
		}))
	}
}

func TestForcedLeave(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		nodes[1].stop(t)
		if err := nodes[2].ForceLeave(background(t), "n3"); errors.As(err, new(*api.RefusedError)) {
			t.Fatal(err)
		}
		nodes[1].run(t, "n2")
		eventually(t, "n3 is removed", func() bool { return !leaderOf(t, nodes[:2]).state.InConfig("n3") })
	})
}

// A removal that was interrupted is not finished while that would cost the quorum.
func TestInterruptedLeaveKeepsAQuorum(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		nodes[1].stop(t)
		must(t, nodes[0].proposer.ProposeSystem(background(t), system.MemberLeft("n3")))
		time.Sleep(3 * time.Second)
		nodes[0].write(t, "SET k v")
		nodes[1].run(t, "n2")
		eventually(t, "n3 is removed", func() bool { return !leaderOf(t, nodes[:2]).state.InConfig("n3") })
	})
}

func TestPromotionKeepsAQuorum(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := newNode(t, "n1"), newNode(t, "n2")
		a.run(t, "n1")
		b.run(t, "n2")
		b.misreport(func(p *peer.Progress) { p.Ending = true })
		join := api.JoinRequest{ID: "n2", Raft: b.addr}
		wantRefusal(t, "join", a.Join(t.Context(), join), "needs 2 of 2 voters, but n2 is shutting down", false)
		if got := len(a.state.Voters()); got != 1 {
			t.Errorf("%d voters, want 1", got)
		}
		join.Force = true
		must(t, a.Join(background(t), join))
	})
}

func TestSafeToStop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		for _, tn := range nodes {
			must(t, tn.SafeToStop(background(t)))
		}
		for want, change := range map[string]func(*peer.Progress){
			"n3 is shutting down":     func(p *peer.Progress) { p.Ending = true },
			"n3 cannot vote":          func(p *peer.Progress) { p.Waits = true },
			"n3 has not caught up":    func(p *peer.Progress) { p.Commit-- },
			"binary that is too old":  func(p *peer.Progress) { p.Knows-- },
			"n3 cannot connect to n2": func(p *peer.Progress) { p.Unreachable = map[string]string{"n2": "bad certificate"} },
		} {
			n3.misreport(change)
			wantRefusal(t, want, n1.SafeToStop(background(t)), want, false)
		}
		n2.misreport(func(p *peer.Progress) { p.Busy = true })
		n3.misreport(func(p *peer.Progress) { p.Short = true })
		wantRefusal(t, "no successor", n1.SafeToStop(background(t)), "n2 is busy applying the log, n3 has a full or stalled disk", false)
		n3.stop(t)
		for _, tn := range nodes[:2] {
			wantRefusal(t, "one voter down", tn.SafeToStop(background(t)), "n3 does not answer", false)
		}
		n2.stop(t)
		time.Sleep(time.Second)
		wantRefusal(t, "two voters down", n1.SafeToStop(background(t)), "no quorum even with this node", true)
	})
}

func TestNotSafeToStopBesideRebuild(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		n3.SetRebuilding(func(bool) bool { return true })
		wantRefusal(t, "stop", n1.SafeToStop(background(t)), "n3 is still replaying its log or rebuilding its search indexes", false)
		must(t, n3.SafeToStop(background(t)))
		n2.SetRebuilding(func(bool) bool { return true })
		must(t, n2.SafeToStop(background(t))) // it answers no searches either
		must(t, n1.Leave(background(t), "n2"))
	})
}

func TestSafeToStopInSmallClusters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := newNode(t, "n1"), newNode(t, "n2")
		a.run(t, "n1")
		b.run(t, "n2")
		wantRefusal(t, "fresh node", a.SafeToStop(background(t)), "needs 1 of 1 voters", true)
		addMember(t, a, api.JoinRequest{ID: "n2", Raft: b.addr, Learner: true})
		b.read(t, "GET k")
		must(t, b.SafeToStop(background(t)))
		wantRefusal(t, "only voter", a.SafeToStop(background(t)), "needs 1 of 1 voters", true)
	})
}

// problemOf returns the problem that a node's status reports for a member.
func (tn *testNode) problemOf(t *testing.T, id string) string {
	for _, m := range tn.Status(background(t)).Nodes {
		if m.ID == id {
			return m.Problem
		}
	}
	return ""
}

func TestFailedReconnectIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
		var blocked atomic.Bool
		log := &logText{}
		nodes[1].logs, nodes[1].onDial = log, func(addr string) {
			if addr == nodes[2].addr && blocked.Load() {
				time.Sleep(peer.ProbeTimeout + time.Millisecond)
			}
		}
		startTrio(t, nodes)
		time.Sleep(time.Second)
		blocked.Store(true)
		eventually(t, "a warning", func() bool { return log.count("cannot open a new connection") > 0 })
		if got := nodes[0].problemOf(t, "n3"); !strings.HasPrefix(got, "n2 cannot connect to it") {
			t.Errorf("the problem of n3 is %q", got)
		}
		wantRefusal(t, "stop of the leader", nodes[0].SafeToStop(background(t)), "n2 cannot connect to n3", false)
		must(t, nodes[2].SafeToStop(background(t)))
		blocked.Store(false)
		time.Sleep(2 * peer.ProbeTimeout)
		if got := nodes[0].problemOf(t, "n3"); got != "" {
			t.Errorf("the problem of n3 is still %q", got)
		}
	})
}
