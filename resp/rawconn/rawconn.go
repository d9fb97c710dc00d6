// Package rawconn reads and writes sockets with raw system calls that bypass the Go scheduler.
//
// The first ordinary system call after an idle period wakes the runtime's sysmon thread, which then
// polls every 20 µs to see whether the call blocks. Calls on non-blocking sockets never do. On a
// virtual machine these wake-ups cost more than serving a single request.
package rawconn

import (
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// A Conn is a TCP connection that uses raw system calls for Read and Write.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer

	// Used only by the reading goroutine.
	noWait  bool
	drained bool // the last Read did not fill its buffer
}

// transfer is the state of a Read or Write in progress.
type transfer struct {
	mu     sync.Mutex
	try    func(fd uintptr) (done bool) // bound once to avoid an allocation per call
	b      []byte                       // the part that is not transferred yet
	err    error
	noWait bool // the transfer ends where it would have to wait
}

// Wrap returns a Conn if c is a TCP connection, and c itself otherwise.
func Wrap(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		return New(tcp)
	}
	return c
}

// New wraps an open TCP connection.
func New(tcp *net.TCPConn) *Conn {
	raw, _ := tcp.SyscallConn() // fails only for a connection that was never opened
	c := &Conn{TCPConn: tcp, raw: raw}
	c.in.try, c.out.try = c.in.read, c.out.write
	return c
}

// TCP returns the underlying connection.
func (c *Conn) TCP() *net.TCPConn { return c.TCPConn }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if c.noWait {
		return c.readArrived(b)
	}
	n, err := c.in.run(b, c.raw, false, syscall.RawConn.Read)
	if c.drained = n < len(b); n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.opError("read", err)
}

// SetNoWait sets whether Read fails with syscall.EAGAIN instead of waiting for data. crypto/tls treats
// that error as temporary. Only the reading goroutine may call SetNoWait.
func (c *Conn) SetNoWait(noWait bool) { c.noWait = noWait }

// readArrived is Read without waiting. It saves the system call if the last read emptied the socket.
func (c *Conn) readArrived(b []byte) (int, error) {
	if c.drained {
		return 0, syscall.EAGAIN
	}
	n, err := c.in.run(b, c.raw, true, func(raw syscall.RawConn, try func(uintptr) bool) error {
		return raw.Control(func(fd uintptr) { try(fd) })
	})
	if c.drained = n < len(b); n == 0 && err == nil { // the next Read finds an end of file again
		return 0, syscall.EAGAIN
	}
	return n, c.opError("read", err)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.out.run(b, c.raw, false, syscall.RawConn.Write)
	return n, c.opError("write", err)
}

// TryWrite writes as much of b as the socket accepts without waiting, and reports whether that was all. It ignores errors,
// which recur when the caller writes the rest.
func (c *Conn) TryWrite(b []byte) (n int, sent bool) {
	n, _ = c.out.run(b, c.raw, true, syscall.RawConn.Write)
	return n, n == len(b)
}

// WriteAll writes and consumes bufs. If to is a Conn, it uses vectored raw system calls.
func WriteAll(to net.Conn, bufs *net.Buffers) error {
	c, ok := to.(*Conn)
	if !ok || !hasWritev {
		_, err := bufs.WriteTo(to)
		return err
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	var failed error
	err := c.raw.Write(func(fd uintptr) bool {
		for failed = nil; len(*bufs) > 0 && (failed == nil || failed == syscall.EINTR); {
			var n int
			n, failed = writev(fd, *bufs)
			consume(bufs, n)
		}
		return failed != syscall.EAGAIN
	})
	return c.opError("writev", cmp.Or(err, failed))
}

// consume removes the first n bytes from bufs.
func consume(bufs *net.Buffers, n int) {
	for len(*bufs) > 0 && n >= len((*bufs)[0]) {
		n -= len((*bufs)[0])
		*bufs = (*bufs)[1:]
	}
	if n > 0 {
		(*bufs)[0] = (*bufs)[0][n:]
	}
}

// opError wraps err the way package net does.
func (c *Conn) opError(op string, err error) error {
	switch e := err.(type) {
	case nil:
		return nil
	case *net.OpError:
		err = e.Err
	default:
		err = os.NewSyscallError(op, err)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (t *transfer) run(b []byte, raw syscall.RawConn, noWait bool, until func(syscall.RawConn, func(uintptr) bool) error) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.b, t.err, t.noWait = b, nil, noWait
	if err := until(raw, t.try); err != nil {
		t.err = err
	}
	n := len(b) - len(t.b)
	t.b = nil
	return n, t.err
}

func (t *transfer) read(fd uintptr) bool {
	n, err := Read(fd, t.b)
	if err == syscall.EAGAIN {
		return t.noWait
	}
	t.b, t.err = t.b[n:], err
	return true
}

func (t *transfer) write(fd uintptr) bool {
	for len(t.b) > 0 && t.err == nil {
		n, err := Write(fd, t.b)
		if err == syscall.EAGAIN {
			return t.noWait
		}
		t.b, t.err = t.b[n:], err
	}
	return true
}

// Read reads from a non-blocking socket. It returns syscall.EAGAIN if no data is available.
func Read(fd uintptr, b []byte) (int, error) { return ignoringEINTR(recv, fd, b, 0) }

// Peek is like Read but leaves the data in the socket.
func Peek(fd uintptr, b []byte) (int, error) { return ignoringEINTR(recv, fd, b, syscall.MSG_PEEK) }

// Write writes as much of b as a non-blocking socket accepts. It returns syscall.EAGAIN if the send
// buffer is full.
func Write(fd uintptr, b []byte) (int, error) { return ignoringEINTR(send, fd, b, 0) }

// ignoringEINTR retries call while it is interrupted by a signal.
func ignoringEINTR(call func(uintptr, []byte, int) (int, error), fd uintptr, b []byte, flags int) (int, error) {
	for {
		if n, err := call(fd, b, flags); err != syscall.EINTR {
			return max(n, 0), err
		}
	}
}
