package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Raft traffic flows only between admitted instances, in both directions, and an early stream
// waits. Calls are always allowed, because admission depends on them.
func TestRaftWaitsForAdmission(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBook()
		var current atomic.Uint64 // the current instance of node1
		var seen atomic.Uint64
		gated := func(n *Transport) { n.gate, n.limits.admission = newGate(false), 200*time.Millisecond }
		n1 := start(t, b, Identity{"node1", "X"}, "", gated)
		n2 := start(t, b, Identity{"node2", "X"}, "", gated, func(n *Transport) {
			n.cfg.IsCurrent = func(id, _ string, start uint64) bool { return id != "node1" || start == current.Load() }
			n.cfg.OnNewInstance = func(_, _ string, start uint64) { seen.Store(start) }
			follow(t, n)
		})
		mustEcho(t, n1, "node2")
		wait(t, "node2 sees an unadmitted instance", func() bool { return seen.Load() == n1.Instance() })
		trans := n1.Raft()
		vote := func() error {
			var resp raft.RequestVoteResponse
			return trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: 1}, &resp)
		}
		refused := func(reason string) {
			t.Helper()
			if vote() == nil {
				t.Errorf("a request for votes passed though %s", reason)
			}
		}
		refused("neither was admitted")
		n1.Admit()
		refused("node2 was not")
		n2.Admit()
		refused("node1's start does not count")
		done := make(chan error, 1)
		go func() { done <- vote() }()
		current.Store(n1.Instance())
		n2.InstanceChanged("node1")
		if err := <-done; err != nil {
			t.Errorf("vote request failed after node1 was admitted: %v", err)
		}
		current.Store(0)
		n2.InstanceChanged("node1")
		refused("another instance is current")
	})
}
