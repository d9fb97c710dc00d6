package transport

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// peer holds the call connection to a member and the state of dialing it.
type peer struct {
	mu      sync.Mutex   // guards the fields below; acquired after Transport.mu
	conn    *caller      // nil before the first dial
	dialing *dialAttempt // dial in flight, or nil
	failed  *dialAttempt // last dial, if it failed
	retryAt time.Time    // until then, calls to the same address reuse failed's error

	reachable chan struct{} // closed by the next handshake; nil if there are no waiters

	installed atomic.Uint64 // instance that was sent a snapshot and has had no pipeline since, or 0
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

// callerTo returns an open call connection to the member's current address, dialing if needed.
func (t *Transport) callerTo(ctx context.Context, id string) (*caller, error) {
	p, err := t.peer(id)
	if err != nil {
		return nil, notSent{err}
	}
	addr, ok := t.cfg.Resolve(id)
	if !ok {
		return nil, notSent{fmt.Errorf("node %s: %w", id, ErrUnknownPeer)}
	}
	c, a := t.connOrDial(p, id, addr)
	if c != nil {
		return c, nil
	}
	select {
	case <-a.done:
		if a.err != nil {
			return nil, a.err
		}
		return a.conn, nil
	case <-ctx.Done():
		return nil, notSent{fmt.Errorf("connecting to %s: %w", addr, ctx.Err())}
	}
}

// openCaller is like callerTo but returns nil instead of dialing.
func (t *Transport) openCaller(id string) *caller {
	p, err := t.peer(id)
	if err != nil {
		return nil
	}
	addr, ok := t.cfg.Resolve(id)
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

// Connected reports whether a call connection to member id is open.
func (t *Transport) Connected(id string) bool { return t.openCaller(id) != nil }

// peer returns the state for member id, creating it if needed.
func (t *Transport) peer(id string) (*peer, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return nil, ErrClosed
	case id == t.self.ID:
		return nil, ErrSelf
	}
	p := t.peers[id]
	if p == nil {
		p = &peer{}
		t.peers[id] = p
	}
	return p, nil
}

// connOrDial returns either the open connection or a dial to wait for.
func (t *Transport) connOrDial(p *peer, id, addr string) (*caller, *dialAttempt) {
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
	if fresh && !t.spawn(func() { t.runDial(p, id, a) }) {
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
func (t *Transport) runDial(p *peer, id string, a *dialAttempt) {
	l, err := t.dial(t.ctx, a.addr, streamCall, id)
	if err != nil {
		p.finish(a, nil, err, t.limits.dialBackoff)
		return
	}
	c, err := t.newCaller(l)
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
