package transport

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// outbox queues frames for a connection. Frames that are queued while a write is in progress are
// coalesced into the next write. When the outbox is idle, put attempts a non-blocking write itself,
// which is cheaper than waking the writer goroutine (run).
type outbox struct {
	direct syscall.RawConn // nil if non-blocking writes are unavailable
	// coalesce makes run yield before writing, so that more frames share the write.
	coalesce bool
	limit    int           // maximum size of buf, in bytes
	unsent   atomic.Int64  // bytes that put has accepted and the socket has not
	wake     chan struct{} // capacity 1; signals the writer goroutine that buf is non-empty
	done     chan struct{} // closed when the outbox is closed

	mu      sync.Mutex // guards the fields below
	buf     []byte
	spare   []byte // swapped with buf during a write
	writing bool   // a write is in flight, and its writer will recheck buf
	closed  bool
}

// maxDirectWrite is the largest write that put attempts inline.
const maxDirectWrite = 16 << 10

func newOutbox(c net.Conn) *outbox {
	o := &outbox{limit: maxQueued, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if sc, ok := c.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			o.direct = raw
		}
	}
	return o
}

// put queues a copy of a frame and never blocks on the peer. It returns ErrConnLost after close,
// and ErrBusy if the peer reads too slowly.
func (o *outbox) put(h header, body []byte) error {
	h.size = uint32(len(body))
	o.mu.Lock()
	if o.closed {
		o.mu.Unlock()
		return ErrConnLost
	}
	if len(o.buf) > 0 && len(o.buf)+headerSize+len(body) > o.limit {
		o.mu.Unlock()
		return ErrBusy
	}
	o.buf = append(h.append(o.buf), body...)
	o.unsent.Add(int64(headerSize + len(body)))
	if o.writing {
		o.mu.Unlock()
		return nil
	}
	remaining := true
	if o.direct != nil && len(o.buf) <= maxDirectWrite {
		remaining = o.sendLocked()
	}
	o.mu.Unlock()
	if remaining {
		o.wakeRun()
	}
	return nil
}

// sendLocked writes as much as the socket accepts without blocking, and reports whether data
// remains for run. o.mu must be held; it is released during the write.
func (o *outbox) sendLocked() (remaining bool) {
	out := o.takeLocked()
	o.mu.Unlock()
	sent := 0
	_ = o.direct.Write(func(fd uintptr) bool { // errors are left to the writer goroutine, which retries the write and closes the connection
		sent, _ = rawconn.Write(fd, out)
		return true
	})
	o.unsent.Add(-int64(sent))
	o.mu.Lock()
	if sent < len(out) {
		o.buf = append(out[sent:len(out):len(out)], o.buf...)
		out = nil
	}
	o.doneLocked(out)
	return len(o.buf) > 0 && !o.closed
}

// takeLocked returns the queued bytes and makes the caller the sole writer until doneLocked. o.mu
// must be held.
func (o *outbox) takeLocked() []byte {
	out := o.buf
	o.buf, o.spare, o.writing = o.spare[:0], nil, true
	return out
}

// doneLocked finishes a write and recycles its buffer. o.mu must be held.
func (o *outbox) doneLocked(out []byte) {
	const maxSpare = 1 << 20
	o.writing = false
	if cap(out) <= maxSpare && !o.closed {
		o.spare = out
	}
}

func (o *outbox) wakeRun() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// close stops run and makes put fail.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.closed {
		o.closed, o.buf, o.spare = true, nil, nil
		close(o.done)
	}
}

// run writes queued frames until the outbox is closed, a write fails, or a write makes no progress
// for stallTimeout. It then closes c to stop the reader. It calls progress between the chunks of a
// large write.
func (o *outbox) run(c net.Conn, stallTimeout time.Duration, progress func()) {
	defer c.Close()
	c = countingConn{c, &o.unsent}
	for {
		select {
		case <-o.wake:
		case <-o.done:
			return
		}
		if o.coalesce {
			runtime.Gosched()
		}
		for out := o.take(); len(out) > 0; out = o.next(out) {
			if err := writeAll(c, out, stallTimeout, progress); err != nil {
				return
			}
		}
	}
}

// countingConn subtracts the bytes that it writes from unsent.
type countingConn struct {
	net.Conn
	unsent *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.unsent.Add(-int64(n))
	return n, err
}

// take returns the next bytes for run to write. It returns nil while put is writing; put wakes run
// if data remains.
func (o *outbox) take() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing || len(o.buf) == 0 {
		return nil
	}
	return o.takeLocked()
}

// next finishes the write of out and returns the bytes queued meanwhile.
func (o *outbox) next(out []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.doneLocked(out)
	if len(o.buf) == 0 {
		return nil
	}
	return o.takeLocked()
}

// writeAll writes b in chunks, each with its own deadline, so that stallTimeout limits the time
// without progress rather than the time for the whole write.
func writeAll(c net.Conn, b []byte, stallTimeout time.Duration, progress func()) error {
	const chunkSize = 256 << 10
	for first := true; len(b) > 0; first = false {
		if !first {
			progress()
		}
		n := min(len(b), chunkSize)
		c.SetWriteDeadline(time.Now().Add(stallTimeout))
		if _, err := c.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}
