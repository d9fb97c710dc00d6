package transport

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// callPool keeps one call connection per member and dials it on demand.
type callPool struct {
	node    *localNode
	limits  *limits
	resolve func(id string) (addr string, ok bool)
	dial    func(context.Context, dialRequest) (*link, error)
	peers   map[string]*peer // guarded by node.mu; by node ID
}

// peer holds the call connection to a member and the state of dialing it.
type peer struct {
	mu      sync.Mutex   // guards the fields below; acquired after localNode.mu
	conn    *caller      // nil before the first dial
	dialing *dialAttempt // dial in flight, or nil
	failed  *dialAttempt // last dial, if it failed
	retryAt time.Time    // until this time, calls to the same address return the failed dial's error

	reachable chan struct{} // closed by the next handshake; nil if there are no waiters

	heartbeat atomic.Pointer[heartbeat] // the latest one sent in the background, or nil
	compared  atomic.Uint64             // the instance ID of the peer's last process that shared this node's history, or 0

	// substitute is the snapshot that the peer has installed in place of the one that Raft asked for, or nil.
	substitute       atomic.Pointer[raft.InstallSnapshotRequest]
	snapshotsPending atomic.Int32  // calls of InstallSnapshot in progress
	snapshotFailures atomic.Int32  // transfers that the call in progress has started and that failed
	snapshotSentTo   atomic.Uint64 // the peer's instance ID if it was sent a snapshot since the last pipeline was opened, or 0
}

// dialAttempt is a single dial shared by all calls that wait for it.
type dialAttempt struct {
	addr string
	done chan struct{} // closed once conn or err is set
	conn *caller
	err  error
}

// resetBackoff lets the next call dial immediately.
func (p *peer) resetBackoff() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = nil
}

// markReachable resets the backoff and wakes goroutines waiting for the peer.
func (p *peer) markReachable() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = nil
	if p.reachable != nil {
		close(p.reachable)
		p.reachable = nil
	}
}

// disconnect closes the connection, and discards the result of a dial in flight.
func (p *peer) disconnect() {
	p.mu.Lock()
	c := p.conn
	p.conn, p.dialing = nil, nil
	p.mu.Unlock()
	if c != nil {
		c.close()
	}
}

// callerTo returns an open call connection to the member's current address, dialing if needed.
func (cp *callPool) callerTo(ctx context.Context, id string) (*caller, error) {
	p, err := cp.peer(id)
	if err != nil {
		return nil, notSent{err}
	}
	addr, ok := cp.resolve(id)
	if !ok {
		return nil, notSent{fmt.Errorf("node %s: %w", id, ErrUnknownPeer)}
	}
	c, a := cp.connOrDial(p, id, addr)
	if c != nil {
		return c, nil
	}
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, notSent{fmt.Errorf("connecting to %s: %w", addr, ctx.Err())}
	}
}

// openCaller is like callerTo but returns nil instead of dialing.
func (cp *callPool) openCaller(id string) *caller {
	p, err := cp.peer(id)
	if err != nil {
		return nil
	}
	addr, ok := cp.resolve(id)
	if !ok {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conn; c != nil && c.link.dialed == addr && !c.closed() {
		return c
	}
	return nil
}

// peer returns the state for member id, creating it if needed.
func (cp *callPool) peer(id string) (*peer, error) {
	cp.node.mu.Lock()
	defer cp.node.mu.Unlock()
	switch {
	case cp.node.closed:
		return nil, ErrClosed
	case id == cp.node.self.ID:
		return nil, ErrSelf
	}
	p := cp.peers[id]
	if p == nil {
		p = &peer{}
		cp.peers[id] = p
	}
	return p, nil
}

// ifKnown calls f with node.mu held if the pool has state for member id.
func (cp *callPool) ifKnown(id string, f func(*peer)) {
	cp.node.mu.Lock()
	defer cp.node.mu.Unlock()
	if p := cp.peers[id]; p != nil {
		f(p)
	}
}

// connOrDial returns either the open connection or a dial to wait for.
func (cp *callPool) connOrDial(p *peer, id, addr string) (*caller, *dialAttempt) {
	p.mu.Lock()
	old := p.conn
	if old != nil && old.link.dialed == addr && !old.closed() {
		p.mu.Unlock()
		return old, nil
	}
	p.conn = nil
	a, fresh := p.attemptLocked(addr)
	p.mu.Unlock()
	if old != nil {
		old.close()
	}
	if fresh && !cp.node.spawn(func() { cp.runDial(p, id, a) }) {
		p.finish(a, nil, notSent{ErrClosed}, 0)
	}
	return nil, a
}

// attemptLocked returns the dial in flight, a dial that failed recently, or a fresh one that the
// caller must start. p.mu must be held.
func (p *peer) attemptLocked(addr string) (a *dialAttempt, fresh bool) {
	if a := p.dialing; a != nil && a.addr == addr {
		return a, false
	}
	if a := p.failed; a != nil && a.addr == addr && time.Now().Before(p.retryAt) {
		return a, false
	}
	p.dialing = &dialAttempt{addr: addr, done: make(chan struct{})}
	return p.dialing, true
}

// runDial runs on its own goroutine so that one caller's deadline does not affect the others.
func (cp *callPool) runDial(p *peer, id string, a *dialAttempt) {
	l, err := cp.dial(cp.node.ctx, dialRequest{addr: a.addr, stream: streamCall, receiver: id})
	if err != nil {
		p.finish(a, nil, err, cp.limits.dialBackoff)
		return
	}
	c, err := newCaller(l)
	p.finish(a, c, err, 0)
}

// finish publishes the result of a dial. If the address changed meanwhile, it closes the connection
// and fails the waiters.
func (p *peer) finish(a *dialAttempt, c *caller, err error, backoff time.Duration) {
	p.mu.Lock()
	wanted := p.dialing == a
	if wanted {
		p.dialing, p.conn, p.failed = nil, c, nil
		if err != nil {
			p.failed, p.retryAt = a, time.Now().Add(backoff)
		}
	}
	p.mu.Unlock()
	if !wanted && c != nil {
		c.close()
		c, err = nil, notSent{fmt.Errorf("%s: the address has changed", a.addr)}
	}
	a.conn, a.err = c, err
	close(a.done)
}

// nextHandshake returns a channel that is closed by the next handshake with node id. It returns nil
// if id is this node or the Transport is closed.
func (cp *callPool) nextHandshake(id string) <-chan struct{} {
	p, err := cp.peer(id)
	if err != nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reachable == nil {
		p.reachable = make(chan struct{})
	}
	return p.reachable
}
