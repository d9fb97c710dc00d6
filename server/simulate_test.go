package server

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// networks maps the *testing.T of each running simulation to its *memNetwork.
var networks sync.Map

// simulate runs test on simulated time, with listen and connect on an in-memory network. The clock
// advances only when every goroutine is blocked, so timeouts cost nothing and never fire early on a
// busy machine. Use it for tests that depend on a timer; all others use real sockets.
func simulate(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, &memNetwork{listeners: make(map[string]*memListener)})
		t.Cleanup(func() { networks.Delete(t) })
		test(t)
	})
}

// simulated is simulate for t.Run.
func simulated(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { simulate(t, test) }
}

func isSimulated(t *testing.T) bool {
	_, ok := networks.Load(t)
	return ok
}

// waitLimit is how long a test waits for an event. On real time it only detects a hang.
func waitLimit(t *testing.T) time.Duration {
	if isSimulated(t) {
		return 5 * time.Second
	}
	return time.Minute
}

// listen opens a loopback port, in memory if t is simulated.
func listen(t *testing.T) net.Listener {
	t.Helper()
	if n, ok := networks.Load(t); ok {
		return n.(*memNetwork).listen()
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// connect dials a port that listen opened.
func connect(t *testing.T, addr string) (net.Conn, error) {
	if n, ok := networks.Load(t); ok {
		return n.(*memNetwork).dial(addr)
	}
	return net.Dial("tcp", addr)
}

// memNetwork stands in for loopback TCP, because synctest's clock stops while a goroutine waits for
// a real socket.
type memNetwork struct {
	mu        sync.Mutex
	ports     int                     // guarded by mu: how many are allocated
	listeners map[string]*memListener // guarded by mu, by address
}

func (n *memNetwork) listen() net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	ln := &memListener{addr: n.nextAddr(), backlog: make(chan net.Conn, 128), closed: make(chan struct{})}
	n.listeners[ln.addr.String()] = ln
	return ln
}

func (n *memNetwork) dial(addr string) (net.Conn, error) {
	n.mu.Lock()
	ln, from := n.listeners[addr], n.nextAddr()
	n.mu.Unlock()
	changed := sync.NewCond(new(sync.Mutex))
	up, down := new(memStream), new(memStream)
	select {
	case ln.backlog <- &memConn{changed: changed, in: up, out: down, local: ln.addr, remote: from}:
		return &memConn{changed: changed, in: down, out: up, local: from, remote: ln.addr}, nil
	case <-ln.closed:
		return nil, syscall.ECONNREFUSED
	}
}

// nextAddr allocates a port. The caller holds mu.
func (n *memNetwork) nextAddr() net.Addr {
	n.ports++
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 40000 + n.ports}
}

type memListener struct {
	addr    net.Addr
	backlog chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Addr() net.Addr { return l.addr }

func (l *memListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// socketBuffer is how many unread bytes a memStream holds before a write blocks.
const socketBuffer = 256 << 10

// memStream is one direction of a connection.
type memStream struct {
	unread                      bytes.Buffer
	readClosed, writeClosed     bool
	readDeadline, writeDeadline time.Time
}

// memConn is one end of a connection. Unlike net.Pipe it buffers, so a client can send a pipeline
// before it reads.
type memConn struct {
	changed       *sync.Cond // shared by both ends; its lock guards both streams
	in, out       *memStream
	local, remote net.Addr
}

func (c *memConn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.in.readClosed:
			return 0, net.ErrClosed
		case expired(c.in.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case c.in.unread.Len() > 0 || len(b) == 0:
			c.changed.Broadcast()
			return c.in.unread.Read(b)
		case c.in.writeClosed:
			return 0, io.EOF
		}
		c.wait(c.in.readDeadline)
	}
}

func (c *memConn) Write(b []byte) (written int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.out.writeClosed:
			return written, net.ErrClosed
		case c.out.readClosed:
			return written, syscall.EPIPE
		case expired(c.out.writeDeadline):
			return written, os.ErrDeadlineExceeded
		}
		if n := min(len(b)-written, socketBuffer-c.out.unread.Len()); n > 0 {
			c.out.unread.Write(b[written : written+n])
			written += n
			c.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
		c.wait(c.out.writeDeadline)
	}
}

func (c *memConn) Close() error {
	return c.update(func() { c.in.readClosed, c.out.writeClosed = true, true })
}

func (c *memConn) CloseWrite() error { return c.update(func() { c.out.writeClosed = true }) }

func (c *memConn) SetDeadline(at time.Time) error {
	return c.update(func() { c.in.readDeadline, c.out.writeDeadline = at, at })
}

func (c *memConn) SetReadDeadline(at time.Time) error {
	return c.update(func() { c.in.readDeadline = at })
}

func (c *memConn) SetWriteDeadline(at time.Time) error {
	return c.update(func() { c.out.writeDeadline = at })
}

func (c *memConn) LocalAddr() net.Addr  { return c.local }
func (c *memConn) RemoteAddr() net.Addr { return c.remote }

// update applies change under the lock and wakes blocked reads and writes.
func (c *memConn) update(change func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	change()
	c.changed.Broadcast()
	return nil
}

// wait blocks until the next update or the deadline. The caller holds the lock.
func (c *memConn) wait(deadline time.Time) {
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), func() { _ = c.update(func() {}) }).Stop()
	}
	c.changed.Wait()
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }
