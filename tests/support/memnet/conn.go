package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferSize is how many unread bytes a connection holds in each direction before Write blocks.
const bufferSize = 256 << 10

// conn implements net.Conn with one pipe for each direction.
type conn struct {
	in, out       *pipe
	local, remote netip.AddrPort
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// Read returns io.EOF once the peer has closed the connection and all its bytes were read.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.in.read(b)
	if err != nil && err != io.EOF {
		err = opError("read", c.remote, err)
	}
	return n, err
}

// Write fails with syscall.EPIPE once the peer has closed the connection.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.out.write(b)
	if err != nil {
		err = opError("write", c.remote, err)
	}
	return n, err
}

// Idle reports whether the connection is open at both ends and has nothing to read. It stands in
// for peeking at a socket.
func (c *conn) Idle() bool {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	return c.in.buf.Len() == 0 && !c.in.reader.closed && !c.in.writer.closed
}

func (c *conn) Close() error {
	c.in.close(&c.in.reader)
	c.out.close(&c.out.writer)
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.setDeadline(&c.in.reader, t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.setDeadline(&c.out.writer, t)
	return nil
}

// pipe is one direction of a connection. mu guards all other fields.
type pipe struct {
	mu      sync.Mutex
	changed sync.Cond

	buf            bytes.Buffer
	reader, writer endpoint
	writing        bool // a write is blocked halfway, and other writes must not interleave with it
}

// endpoint is the state of one end of a pipe.
type endpoint struct {
	closed   bool
	deadline time.Time // zero for none
	blocked  int       // the number of calls in waitLocked
	// timer wakes those calls at alarm, which is zero if the timer is not running. It is not stopped when a call
	// returns, because deadlines are mostly extended, and rarely reached.
	timer *time.Timer
	alarm time.Time
}

// err returns why the endpoint cannot be used, or nil.
func (e *endpoint) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func newPipe() *pipe {
	p := new(pipe)
	p.changed.L = &p.mu
	return p
}

func (p *pipe) read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch err := p.reader.err(); {
		case err != nil:
			return 0, err
		case p.buf.Len() > 0 || len(b) == 0:
			p.wakeLocked(&p.writer)
			return p.buf.Read(b)
		case p.writer.closed:
			return 0, io.EOF
		}
		p.waitLocked(&p.reader)
	}
}

// drain waits for bytes and appends all of them to b. It reports false once none are left and an end is closed.
func (p *pipe) drain(b []byte) (_ []byte, open bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.buf.Len() == 0 {
		if p.writer.closed || p.reader.closed {
			return nil, false
		}
		p.changed.Wait()
	}
	p.wakeLocked(&p.writer)
	return append(b, p.buf.Next(p.buf.Len())...), true
}

func (p *pipe) write(b []byte) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.writing { // the blocked write has the same deadline
		p.changed.Wait()
	}
	p.writing = true
	defer func() {
		p.writing = false
		p.changed.Broadcast()
	}()
	for {
		if err := p.writer.err(); err != nil {
			return n, err
		}
		if p.reader.closed {
			return n, os.NewSyscallError("write", syscall.EPIPE)
		}
		fits := min(len(b)-n, bufferSize-p.buf.Len())
		p.buf.Write(b[n : n+fits])
		if n += fits; n == len(b) {
			return n, nil
		}
		if fits > 0 {
			p.changed.Broadcast()
		}
		p.waitLocked(&p.writer)
	}
}

// waitLocked waits until the pipe changes or the endpoint's deadline passes. It may return earlier.
func (p *pipe) waitLocked(e *endpoint) {
	if !e.deadline.IsZero() && (e.alarm.IsZero() || e.deadline.Before(e.alarm)) {
		if e.alarm = e.deadline; e.timer == nil {
			e.timer = time.AfterFunc(time.Until(e.alarm), func() { p.update(func() { e.alarm = time.Time{} }) })
		} else {
			e.timer.Reset(time.Until(e.alarm))
		}
	}
	e.blocked++
	p.changed.Wait()
	e.blocked--
}

// wakeLocked wakes the calls that are blocked at an endpoint.
func (p *pipe) wakeLocked(e *endpoint) {
	if e.blocked > 0 {
		p.changed.Broadcast()
	}
}

func (p *pipe) setDeadline(e *endpoint, t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.deadline = t
	p.wakeLocked(e)
}

// close closes an endpoint.
func (p *pipe) close(e *endpoint) {
	p.update(func() {
		if e.closed = true; e.timer != nil {
			e.timer.Stop()
		}
	})
}

// update makes a change under the lock and wakes the blocked readers and writers.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}
