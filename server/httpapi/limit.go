package httpapi

import (
	"container/list"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/raftkv/raftkv/resp/request"
)

// limit returns a listener with at most n open connections. At the limit, a new connection
// displaces the longest-idle connection, or waits if all are active. Idle clients therefore cannot
// lock others out, and slow clients only until they time out.
func limit(ln net.Listener, n int) net.Listener {
	return &limitListener{Listener: ln, slots: make(chan struct{}, n), closed: make(chan struct{})}
}

type limitListener struct {
	net.Listener
	slots  chan struct{}
	once   sync.Once
	closed chan struct{}

	mu     sync.Mutex
	idle   list.List // guarded by mu; idle connections, oldest first
	wanted bool      // guarded by mu; Accept is waiting for a connection to become idle
}

func (l *limitListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	select {
	case l.slots <- struct{}{}:
	default:
		l.shed()
		select {
		case l.slots <- struct{}{}:
		case <-l.closed:
			c.Close()
			return nil, net.ErrClosed
		}
		l.mu.Lock()
		l.wanted = false
		l.mu.Unlock()
	}
	return &limitedConn{jsonErrorConn: jsonErrorConn{Conn: c}, ln: l, release: sync.OnceFunc(func() { <-l.slots })}, nil
}

func (l *limitListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// shed closes the longest-idle connection. If none is idle, setState closes the next connection
// that becomes idle.
func (l *limitListener) shed() {
	l.mu.Lock()
	var c *limitedConn
	if first := l.idle.Front(); first != nil {
		c = first.Value.(*limitedConn)
		l.removeLocked(c)
	} else {
		l.wanted = true
	}
	l.mu.Unlock()
	if c != nil {
		c.Close()
	}
}

// setState records a connection's state, and closes an idle connection if Accept needs its slot.
func (l *limitListener) setState(c *limitedConn, state http.ConnState) {
	l.mu.Lock()
	l.removeLocked(c)
	idle := state == http.StateNew || state == http.StateIdle
	displace := idle && l.wanted
	if displace {
		l.wanted = false
	} else if idle {
		c.elem = l.idle.PushBack(c)
	}
	l.mu.Unlock()
	if displace {
		c.Close()
	}
}

func (l *limitListener) removeLocked(c *limitedConn) {
	if c.elem != nil {
		l.idle.Remove(c.elem)
		c.elem = nil
	}
}

type limitedConn struct {
	jsonErrorConn
	ln      *limitListener
	release func()
	elem    *list.Element // guarded by ln.mu; element in ln.idle, or nil
}

func (c *limitedConn) state(state http.ConnState) { c.ln.setState(c, state) }

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// errBusy rejects a body for which the node lacks the memory.
var errBusy = errors.New("too many large requests at once; nothing was done")

const (
	// A body of up to maxSmallBody bytes skips the queue of requests that wait for memory, if it fits in the budget
	// now.
	maxSmallBody = 1 << 20
	// minDeadlineWait is the shortest wait for memory that restarts the request's timeouts.
	minDeadlineWait = 100 * time.Millisecond
)

// budgetedBody is a request body whose bytes count against a budget until release. Read waits until they fit, and fails
// with errBusy if the node lacks the memory.
type budgetedBody struct {
	io.ReadCloser
	budget      *request.LargeCommandMemory
	reservation *request.Reservation // nil until the first byte
	size        int64

	// Set by readBody. Without them, Read does not wait.
	w http.ResponseWriter
	r *http.Request
}

func (b *budgetedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n == 0 {
		return 0, err
	}
	if b.reservation == nil {
		b.reservation = b.budget.NewReservation(nil) // readTimeout ends a slow request
	}
	if b.size += int64(n); !b.reserve(b.size) {
		return n, errBusy
	}
	return n, err
}

// reserve resizes the body's reservation to bytes, and reports whether the node has the memory. It may wait.
func (b *budgetedBody) reserve(bytes int64) bool {
	if b.r == nil {
		return b.reservation.Resize(bytes)
	}
	if final := max(bytes, b.r.ContentLength); final <= maxSmallBody && b.reservation.GrowIfFree(b.r.Context(), bytes, final) {
		return true
	}
	start := time.Now()
	ok := b.reservation.Await(b.r.Context(), bytes, b.r.ContentLength)
	if time.Since(start) >= minDeadlineWait {
		extendDeadlines(b.w)
	}
	return ok
}

// reserveArgs also counts n arguments, to which the body is about to be parsed.
func (b *budgetedBody) reserveArgs(n int) error {
	switch {
	case b.reserve(b.size + request.ArgsCharge(n)):
		return nil
	case b.reservation.Oversized():
		return errors.New("the request's arguments take over a quarter of this node's free memory; nothing was done")
	}
	return errBusy
}

// release must be called when the request is done.
func (b *budgetedBody) release() { b.reservation.Resize(0) }

// ReleasedBodies returns the total size of the request bodies that have been released so far.
func (s *Server) ReleasedBodies() int64 { return s.bodies.Released() }
