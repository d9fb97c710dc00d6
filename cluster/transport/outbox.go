package transport

import (
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// outbox holds the frames that wait to be written to a connection. Frames that are added
// during a write are sent together in the next one. If the outbox is empty, put sends its
// frame itself, as far as the socket accepts it without waiting. To wake run's goroutine
// would cost more than the write.
type outbox struct {
	direct syscall.RawConn // nil if the connection cannot be written to without waiting
	// gathers has run let others go first that are about to add frames, so that they share a
	// write.
	gathers bool
	wake    chan struct{} // capacity 1: there is something in buf
	done    chan struct{} // closed by close

	mu      sync.Mutex
	buf     []byte // guarded by mu
	spare   []byte // guarded by mu; the next buf, while this one is being written
	writing bool   // guarded by mu; a write is under way, and its writer will check buf again
	closed  bool   // guarded by mu
}

// directMost is the most that put sends itself.
const directMost = 16 << 10

func newOutbox(c net.Conn) *outbox {
	o := &outbox{wake: make(chan struct{}, 1), done: make(chan struct{})}
	if sc, ok := c.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			o.direct = raw
		}
	}
	return o
}

// put adds a copy of a frame, so the caller may change the body afterwards. It never
// waits for the other side. It returns ErrConnLost after close, and ErrBusy if the other
// side reads too slowly.
func (o *outbox) put(h header, body []byte) error {
	h.size = uint32(len(body))
	o.mu.Lock()
	if o.closed {
		o.mu.Unlock()
		return ErrConnLost
	}
	if len(o.buf) > 0 && len(o.buf)+headerSize+len(body) > maxQueued {
		o.mu.Unlock()
		return ErrBusy
	}
	o.buf = append(h.append(o.buf), body...)
	if o.writing {
		o.mu.Unlock()
		return nil
	}
	left := true
	if o.direct != nil && len(o.buf) <= directMost {
		left = o.sendLocked()
	}
	o.mu.Unlock()
	if left {
		o.wakeRun()
	}
	return nil
}

// sendLocked writes what the socket accepts without waiting. left is true if something
// remains for run. The caller holds o.mu, which is released during the write.
func (o *outbox) sendLocked() (left bool) {
	out := o.takeLocked()
	o.mu.Unlock()
	sent := 0
	_ = o.direct.Write(func(fd uintptr) bool { // run meets the same error again and closes the connection
		sent, _ = rawconn.Write(fd, out)
		return true
	})
	o.mu.Lock()
	if sent < len(out) {
		o.buf = append(out[sent:len(out):len(out)], o.buf...)
		out = nil
	}
	o.doneLocked(out)
	return len(o.buf) > 0 && !o.closed
}

// takeLocked returns what must be written now. The caller holds o.mu, and is the only writer
// until it calls doneLocked.
func (o *outbox) takeLocked() []byte {
	out := o.buf
	o.buf, o.spare, o.writing = o.spare[:0], nil, true
	return out
}

// doneLocked ends a write and keeps its buffer for later. The caller holds o.mu.
func (o *outbox) doneLocked(out []byte) {
	const keep = 1 << 20 // a larger buffer is not kept
	o.writing = false
	if cap(out) <= keep && !o.closed {
		o.spare = out
	}
}

func (o *outbox) wakeRun() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// close ends run, and makes all later calls of put fail.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.closed {
		o.closed, o.buf, o.spare = true, nil, nil
		close(o.done)
	}
}

// run writes until close is called, the connection fails, or a write makes no progress for
// the time stall. Then it closes the connection, so that its reader ends too. During a large
// write it calls progress.
func (o *outbox) run(c net.Conn, stall time.Duration, progress func()) {
	defer c.Close()
	for {
		select {
		case <-o.wake:
		case <-o.done:
			return
		}
		if o.gathers {
			runtime.Gosched()
		}
		for out := o.take(); len(out) > 0; out = o.next(out) {
			if err := writeAll(c, out, stall, progress); err != nil {
				return
			}
		}
	}
}

// take returns what run must write. It returns nothing while put is writing; put wakes
// run if anything is left.
func (o *outbox) take() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing || len(o.buf) == 0 {
		return nil
	}
	return o.takeLocked()
}

// next returns what was added while out was being written.
func (o *outbox) next(out []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.doneLocked(out)
	if len(o.buf) == 0 {
		return nil
	}
	return o.takeLocked()
}

// writeAll writes b in pieces. Each piece may take up to stall, so stall limits the time
// without progress, not the size of a message.
func writeAll(c net.Conn, b []byte, stall time.Duration, progress func()) error {
	const piece = 256 << 10
	for first := true; len(b) > 0; first = false {
		if !first {
			progress()
		}
		n := min(len(b), piece)
		c.SetWriteDeadline(time.Now().Add(stall))
		if _, err := c.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}
