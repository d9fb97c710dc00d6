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

	mu      sync.Mutex
	tunnels map[*accepted]struct{} // guarded by mu; nil after Close
}

// NewListener returns a Listener without tunnels.
func NewListener() *Listener {
	return &Listener{conns: make(chan *Conn), done: make(chan struct{}), tunnels: make(map[*accepted]struct{})}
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
	t := &accepted{session: session}
	ln.mu.Lock()
	open := ln.tunnels != nil
	if open {
		ln.tunnels[t] = struct{}{}
	}
	ln.mu.Unlock()
	if open {
		ln.acceptAll(t, local)
	}
	ln.mu.Lock()
	defer ln.mu.Unlock()
	delete(ln.tunnels, t)
}

// acceptAll accepts a tunnel's connections until it ends. The first stream shows whether the tunnel has a lease.
func (ln *Listener) acceptAll(t *accepted, local bool) {
	var shared *lease.Lease
	for first := true; ; first = false {
		stream, err := t.session.AcceptStream()
		if err != nil {
			return
		}
		t.open.Add(1)
		switch c := (&Conn{Stream: stream, lease: shared.Child(), local: local, release: sync.OnceFunc(func() { t.open.Add(-1) })}); {
		case !first:
			go func() {
				switch {
				case !c.readHeader():
				case c.Origin == lastOrigin:
					t.finish(c)
				default:
					ln.offer(c)
				}
			}()
		case !c.readHeader():
			return
		case c.Origin == leaseOrigin:
			c.release()
			t.drains.Store(!local)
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
	tunnels := ln.tunnels
	ln.tunnels = nil
	ln.mu.Unlock()
	if tunnels == nil {
		return nil
	}
	close(ln.done)
	var wg sync.WaitGroup
	for t := range tunnels {
		wg.Go(func() { _ = t.session.Close() })
	}
	wg.Wait()
	return nil
}
