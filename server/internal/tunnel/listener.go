package tunnel

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/raftkv/raftkv/cluster/lease"
)

// A Listener yields the connections of all tunnels that end at this node. It implements net.Listener.
type Listener struct {
	conns chan *Conn
	done  chan struct{} // closed by Close

	mu       sync.Mutex
	sessions map[*yamux.Session]struct{} // guarded by mu; nil after Close
}

// NewListener returns a Listener without tunnels.
func NewListener() *Listener {
	return &Listener{conns: make(chan *Conn), done: make(chan struct{}), sessions: make(map[*yamux.Session]struct{})}
}

// Serve accepts the connections of the tunnel on nc until it ends. It takes ownership of nc.
func (ln *Listener) Serve(nc net.Conn) { ln.serve(nc, false) }

// Loopback returns a tunnel from this node to itself.
func (ln *Listener) Loopback() *Link {
	near, far := net.Pipe()
	go ln.serve(far, true)
	return NewLink(near)
}

func (ln *Listener) serve(nc net.Conn, local bool) {
	session, _ := yamux.Server(newWire(nc), config()) // fails only for an invalid configuration
	defer session.Close()
	ln.mu.Lock()
	open := ln.sessions != nil
	if open {
		ln.sessions[session] = struct{}{}
	}
	ln.mu.Unlock()
	if open {
		ln.acceptAll(session, local)
	}
	ln.mu.Lock()
	defer ln.mu.Unlock()
	delete(ln.sessions, session)
}

// acceptAll accepts a tunnel's connections until it ends. The first stream shows whether the tunnel has a lease.
func (ln *Listener) acceptAll(session *yamux.Session, local bool) {
	var shared *lease.Lease
	for first := true; ; first = false {
		stream, err := session.AcceptStream()
		if err != nil {
			return
		}
		switch c := (&Conn{Stream: stream, lease: shared.Child(), local: local, release: func() {}}); {
		case !first:
			go func() {
				if c.readHeader() {
					ln.offer(c)
				}
			}()
		case !c.readHeader():
			return
		case c.Origin == leaseOrigin:
			shared = acceptLease(stream)
		default:
			go ln.offer(c)
		}
	}
}

// readHeader sets the Origin of an accepted connection. If that fails, it closes c and reports false.
func (c *Conn) readHeader() bool {
	const headerTimeout = time.Minute
	var err error
	_ = c.SetReadDeadline(time.Now().Add(headerTimeout))
	if c.Origin, err = readOrigin(c); err != nil {
		c.Close()
		return false
	}
	_ = c.SetReadDeadline(time.Time{})
	return true
}

func (ln *Listener) offer(c *Conn) {
	select {
	case ln.conns <- c:
	case <-ln.done:
		c.Close()
	}
}

// Accept returns the next connection, which is a *Conn.
func (ln *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-ln.conns:
		return c, nil
	case <-ln.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (ln *Listener) Addr() net.Addr { return addr("tunnel") }

// Close ends all tunnels, after it has tried to send what was written to them.
func (ln *Listener) Close() error {
	ln.mu.Lock()
	sessions := ln.sessions
	ln.sessions = nil
	ln.mu.Unlock()
	if sessions == nil {
		return nil
	}
	close(ln.done)
	var wg sync.WaitGroup
	for session := range sessions {
		wg.Go(func() { _ = session.Close() })
	}
	wg.Wait()
	return nil
}
