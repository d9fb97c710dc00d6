// Package rawconn reads and writes sockets without telling Go's scheduler. The first ordinary system
// call after a pause wakes the runtime's monitor thread, which then looks every 20 µs whether the
// call blocks. A call on a socket of package net never does. On a virtual machine, those wake-ups
// cost a lone request more than its own work.
package rawconn

import (
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// Conn is a TCP connection that reads and writes in that way.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is a Read or a Write that is under way.
type transfer struct {
	mu   sync.Mutex
	try  func(fd uintptr) (done bool) // made once; a new one for each call would cost memory
	b    []byte
	done int
	err  error
}

// Wrap returns a Conn for a TCP connection. Any other connection stays as it is.
func Wrap(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		return New(tcp)
	}
	return c
}

// New returns the Conn of an open connection.
func New(tcp *net.TCPConn) *Conn {
	raw, _ := tcp.SyscallConn() // fails only for a connection that was never opened
	c := &Conn{TCPConn: tcp, raw: raw}
	c.in.try, c.out.try = c.in.read, c.out.write
	return c
}

// TCP returns the connection below, for its socket options.
func (c *Conn) TCP() *net.TCPConn { return c.TCPConn }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, err := c.in.run(b, c.raw, syscall.RawConn.Read)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.explain("read", err)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.out.run(b, c.raw, syscall.RawConn.Write)
	return n, c.explain("write", err)
}

// WriteAll writes pieces to any connection, and takes them out of the list. A Conn gathers them in
// few system calls.
func WriteAll(to net.Conn, pieces *net.Buffers) error {
	c, ok := to.(*Conn)
	if !ok || !gathers {
		_, err := pieces.WriteTo(to)
		return err
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	var failed error
	err := c.raw.Write(func(fd uintptr) bool {
		for failed = nil; len(*pieces) > 0 && (failed == nil || failed == syscall.EINTR); {
			var n int
			n, failed = sendAll(fd, *pieces)
			consume(pieces, n)
		}
		return failed != syscall.EAGAIN
	})
	return c.explain("writev", cmp.Or(err, failed))
}

// consume takes n bytes from the front of the pieces.
func consume(pieces *net.Buffers, n int) {
	for len(*pieces) > 0 && n >= len((*pieces)[0]) {
		n -= len((*pieces)[0])
		*pieces = (*pieces)[1:]
	}
	if n > 0 {
		(*pieces)[0] = (*pieces)[0][n:]
	}
}

// explain gives an error the form that it has in package net.
func (c *Conn) explain(op string, err error) error {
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

func (t *transfer) run(b []byte, raw syscall.RawConn, until func(syscall.RawConn, func(uintptr) bool) error) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.b, t.done, t.err = b, 0, nil
	if err := until(raw, t.try); err != nil {
		t.err = err
	}
	t.b = nil
	return t.done, t.err
}

func (t *transfer) read(fd uintptr) bool {
	n, err := Read(fd, t.b)
	if err == syscall.EAGAIN {
		return false
	}
	t.done, t.err = n, err
	return true
}

func (t *transfer) write(fd uintptr) bool {
	for t.done < len(t.b) && t.err == nil {
		n, err := Write(fd, t.b[t.done:])
		if err == syscall.EAGAIN {
			return false
		}
		t.done, t.err = t.done+n, err
	}
	return true
}

// Read reads from a socket that does not block. It returns syscall.EAGAIN if nothing has arrived.
func Read(fd uintptr, b []byte) (int, error) { return again(recv, fd, b, 0) }

// Peek is Read, but leaves the bytes in the socket.
func Peek(fd uintptr, b []byte) (int, error) { return again(recv, fd, b, syscall.MSG_PEEK) }

// Write writes as much as a socket takes without blocking. It returns syscall.EAGAIN if that is nothing.
func Write(fd uintptr, b []byte) (int, error) { return again(send, fd, b, 0) }

// again repeats a call that a signal has interrupted.
func again(call func(uintptr, []byte, int) (int, error), fd uintptr, b []byte, flags int) (int, error) {
	for {
		if n, err := call(fd, b, flags); err != syscall.EINTR {
			return max(n, 0), err
		}
	}
}
