package transport

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// A copied data directory lets two processes run as the same node. To tell them apart, each process
// picks a random instance ID at startup and sends it in every handshake. Config.IsCurrent decides
// which instance is the legitimate one. Other instances exchange no Raft traffic, and neither does
// this process until Admit is called. A Raft stream opened before then is held briefly rather than
// refused, because a refusal would make Raft back off.

// errNotAdmitted is returned for Raft streams dialed before Admit.
var errNotAdmitted = notSent{errors.New("not admitted yet: waiting for peers to confirm that this is the node's only process")}

// gate blocks Raft streams until this process is admitted.
type gate struct {
	open    atomic.Bool
	mu      sync.Mutex
	changed chan struct{} // guarded by mu; closed by the next update
}

func newGate(open bool) *gate {
	g := &gate{changed: make(chan struct{})}
	g.open.Store(open)
	return g
}

// update opens the gate if open is true, and always wakes waiters so that they recheck.
func (g *gate) update(open bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if open {
		g.open.Store(true)
	}
	close(g.changed)
	g.changed = make(chan struct{})
}

// wait blocks until the gate is open and the optional ready callback returns true. It returns false
// if the time limit expires, ctx is done or the closed channel is closed.
func (g *gate) wait(ctx context.Context, closed <-chan struct{}, limit time.Duration, ready func() bool) bool {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for {
		g.mu.Lock()
		open, changed := g.open.Load(), g.changed
		g.mu.Unlock()
		if open && (ready == nil || ready()) {
			return true
		}
		select {
		case <-changed:
		case <-timeout.C:
			return false
		case <-ctx.Done():
			return false
		case <-closed:
			return false
		}
	}
}

// Instance returns the random ID that this process picked at startup.
func (t *Transport) Instance() uint64 { return t.instance }

// Admit enables Raft traffic.
func (t *Transport) Admit() { t.gate.update(true) }

// Admitted reports whether Raft traffic is enabled.
func (t *Transport) Admitted() bool { return t.gate.open.Load() }

// InstanceChanged must be called when Config.IsCurrent starts accepting a different instance of
// node id. It closes connections to the old instance and unblocks waiting traffic.
func (t *Transport) InstanceChanged(id string) {
	t.links.closeIf(func(l *link) bool { return l.peer.ID == id && l.stream.forMembers() && !l.isCurrent() })
	t.gate.update(false)
	t.calls.ifKnown(id, (*peer).markReachable)
}

// Connect ensures that a call connection to member id is open.
func (t *Transport) Connect(ctx context.Context, id string) error {
	_, err := t.calls.callerTo(ctx, id)
	return err
}
