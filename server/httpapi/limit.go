package httpapi

import (
	"container/list"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"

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

// errBusy rejects a body that exceeds the memory budget.
var errBusy = errors.New("too many large requests at once; nothing was done")

// budgetedBody is a request body whose bytes count against a budget until release. Read fails with
// errBusy if they do not fit.
type budgetedBody struct {
	io.ReadCloser
	budget      *request.LargeCommandMemory
	reservation *request.Reservation // nil until the first byte
	size        int64
}

func (b *budgetedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n == 0 {
		return 0, err
	}
	if b.reservation == nil {
		b.reservation = b.budget.NewReservation(nil) // readTimeout ends a slow request
	}
	if b.size += int64(n); !b.reservation.Resize(b.size) {
		return n, errBusy
	}
	return n, err
}

// reserveArgs also counts n arguments, to which the body is about to be parsed.
func (b *budgetedBody) reserveArgs(n int) error {
	switch {
	case b.reservation.Resize(b.size + request.ArgsCharge(n)):
		return nil
	case b.reservation.Oversized():
		return errors.New("the request's arguments take over a quarter of this node's free memory; nothing was done")
	}
	return errBusy
}

// release must be called when the request is done.
func (b *budgetedBody) release() { b.reservation.Resize(0) }
