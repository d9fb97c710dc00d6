package cluster

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Slow follower disks show in the leader's acknowledgement times and in a write's trace, but not in
// round trips or the leader's own disk.
func TestTimings(t *testing.T) { simulate(t, testTimings) }
func testTimings(t *testing.T) {
	const slow = 60 * time.Millisecond
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[1].diskLatency, nodes[2].diskLatency = slow, slow
	startTrio(t, nodes)
	leader := nodes[0]
	for range 20 {
		leader.write(t, "SET a 1")
	}
	leader.Status(background(t))
	l := leader.Local()
	if got := l.Timings; got.Fsync.Count < 20 || got.Fsync.Recent.Max >= slow || got.Apply.Recent.Count < 20 || len(got.Peers) != 2 {
		t.Fatalf("got %+v, want 20 fast writes and two peers", got)
	}
	for _, p := range l.Timings.Peers {
		if p.Ack.Recent.Median < slow || p.RoundTrip.Count == 0 || p.RoundTrip.Recent.Median >= slow {
			t.Errorf("got %+v, want slow acknowledgements and fast round trips", p)
		}
	}
	if l.Disk.Free <= 0 || l.Disk.Total < l.Disk.Free {
		t.Errorf("got disk space %+v", l.Disk)
	}

	trace := func(tn *testNode) (got api.Trace) {
		done := make(chan error, 1)
		p := api.Proposal{Proto: 2, Forward: tn != leader, Trace: &got, Done: func(_ []byte, err error) { done <- err }}
		p.Commands = []api.Command{{Args: words("SET a 2")}}
		tn.Submit([]api.Proposal{p})
		must(t, <-done)
		return got
	}
	got := trace(leader)
	if got.Committed.Sub(got.Proposed) < slow || len(got.Followers) != 2 || max(got.Followers[0].Took, got.Followers[1].Took) < slow {
		t.Errorf("got %+v, want a commit that waited for a follower", got)
	}
	if forwarded := trace(nodes[1]); forwarded.Index <= got.Index || !forwarded.Proposed.IsZero() || forwarded.Applied.IsZero() {
		t.Errorf("got %+v, want a later entry that another node proposed", forwarded)
	}

	must(t, leader.Leave(background(t), "n3"))
	if got := leader.Local().Timings.Peers; len(got) != 1 || got[0].ID != "n2" {
		t.Errorf("got %+v after n3 left, want only n2", got)
	}
}
