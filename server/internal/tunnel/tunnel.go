// Package tunnel carries many client connections over one connection between two nodes. hashicorp/yamux gives each
// of them its own flow control, so a slow client stalls no other. The package does not know what the bytes mean.
package tunnel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/raftkv/raftkv/cluster/lease"
)

const (
	// Window is the most unread input that a Conn holds, in bytes.
	Window = 256 << 10
	// MaxBuffer is the most memory that a Conn's unread input takes. It is twice Window, because yamux doubles a buffer
	// that is full.
	MaxBuffer = 2 * Window
)

// ErrNotSent is returned by a Write none of whose bytes can have reached the peer.
var ErrNotSent = errors.New("the connection had already ended")

// Origin identifies the client behind a Conn.
type Origin struct {
	ID   int64 // on the client's own node; 0 for HTTP
	Addr string
}

// A Link is the dialing end of a tunnel. It is safe for concurrent use.
type Link struct {
	session *yamux.Session
	clients atomic.Int64
	granted atomic.Int64 // the lease.Time by which all deadlines sent so far have passed

	mu       sync.RWMutex // held for reading during Open
	draining bool         // guarded by mu
}

// NewLink starts a tunnel on nc, whose other end must be passed to Listener.Serve. It takes ownership of nc.
func NewLink(nc net.Conn) *Link {
	session, _ := yamux.Client(newWire(nc), config()) // fails only for an invalid configuration
	l := &Link{session: session}
	l.granted.Store(int64(lease.Never))
	if c, err := l.Open(leaseOrigin); err != nil {
		l.Close()
	} else {
		c.release()
		go l.grant(c.Stream)
		go l.awaitNotice()
	}
	return l
}

func config() *yamux.Config {
	c := yamux.DefaultConfig()
	c.LogOutput, c.MaxStreamWindowSize = io.Discard, Window
	// A ping can queue behind the windows of many streams, so pings only generate traffic, and the wire detects silence.
	c.KeepAliveInterval, c.ConnectionWriteTimeout = pingInterval, time.Minute
	return c
}

// Open starts a connection for a client. It does not wait for the peer to accept it.
func (l *Link) Open(o Origin) (*Conn, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.draining {
		return nil, errDraining
	}
	return l.open(o)
}

func (l *Link) open(o Origin) (*Conn, error) {
	stream, err := l.session.OpenStream()
	if err != nil {
		return nil, err
	}
	l.clients.Add(1)
	c := &Conn{Stream: stream, Origin: o, link: l, release: sync.OnceFunc(func() { l.clients.Add(-1) })}
	addr := o.Addr[:min(len(o.Addr), maxAddr)]
	header := append(binary.BigEndian.AppendUint64(nil, uint64(o.ID)), byte(len(addr)))
	if _, err := c.Write(append(header, addr...)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// maxAddr is the length above which an Origin's address is truncated.
const maxAddr = 255

func readOrigin(r io.Reader) (Origin, error) {
	var header [9]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return Origin{}, err
	}
	addr := make([]byte, header[8])
	_, err := io.ReadFull(r, addr)
	return Origin{ID: int64(binary.BigEndian.Uint64(header[:])), Addr: string(bytes.ToValidUTF8(addr, nil))}, err
}

// Clients returns the number of connections that have not been closed or discarded.
func (l *Link) Clients() int { return int(l.clients.Load()) }

// Done returns a channel that is closed when the link has ended.
func (l *Link) Done() <-chan struct{} { return l.session.CloseChan() }

// Closed reports whether the link has ended.
func (l *Link) Closed() bool { return l.session.IsClosed() }

// Close ends the link and its connections.
func (l *Link) Close() { _ = l.session.Close() }

// A Conn is one client's connection within a tunnel. It behaves like a socket whose peer is that client.
type Conn struct {
	*yamux.Stream
	Origin  Origin
	link    *Link        // nil if the connection was accepted
	lease   *lease.Lease // nil unless the connection was accepted
	local   bool
	release func() // removes the connection from its tunnel's count
	closed  atomic.Bool

	mu        sync.Mutex
	discarded bool // guarded by mu
}

// Local reports whether an accepted connection comes from this node; see Listener.Loopback.
func (c *Conn) Local() bool { return c.local }

// RemoteAddr returns the address of the client.
func (c *Conn) RemoteAddr() net.Addr { return addr(c.Origin.Addr) }

type addr string

func (addr) Network() string  { return "tunnel" }
func (a addr) String() string { return string(a) }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.Stream.Read(b)
	c.Shrink() // an idle connection holds no buffer
	return n, c.translate(err)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Stream.Write(b)
	if n == 0 && (errors.Is(err, yamux.ErrStreamClosed) || errors.Is(err, yamux.ErrConnectionReset)) {
		return 0, ErrNotSent
	}
	return n, c.translate(err)
}

// translate returns the error that a socket would.
func (c *Conn) translate(err error) error {
	switch {
	case err != yamux.ErrTimeout:
		return err
	case c.closed.Load():
		return net.ErrClosed
	}
	return os.ErrDeadlineExceeded
}

// Hangup makes the peer read EOF. The connection can still be read, and must still be closed.
func (c *Conn) Hangup() { _ = c.Stream.Close() }

// Interrupt makes Read and Write fail, including those in progress. It is safe for concurrent use, and has no effect after
// Discard.
func (c *Conn) Interrupt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.discarded {
		_ = c.SetDeadline(time.Unix(1, 0))
	}
}

// Close ends the connection, and interrupts Read and Write. The peer can read what was written before.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	defer c.release() // last, so that a draining tunnel does not close before this connection
	c.lease.Seal()    // before the peer can notice the close; see AwaitExpiry
	_ = c.SetDeadline(time.Unix(1, 0))
	return c.Stream.Close()
}

// Discard closes a connection whose peer may still be writing. yamux cannot reset a stream, so without a reader the
// peer would wait for its write timeout. No Read may be in progress.
func (c *Conn) Discard() {
	c.mu.Lock()
	c.discarded = true
	c.mu.Unlock()
	c.release()
	c.Hangup()
	go func() {
		_ = c.SetReadDeadline(time.Now().Add(time.Minute))
		_, _ = io.Copy(io.Discard, c)
		c.Close()
	}()
}
