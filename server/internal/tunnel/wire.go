package tunnel

import (
	"net"
	"runtime"
	"sync"
	"time"
)

const (
	// Both ends ping every pingInterval, and close a connection that has been silent for silenceTimeout.
	pingInterval   = 500 * time.Millisecond
	silenceTimeout = 3 * time.Second
	// maxBuffered is the size of unsent output from which Write waits.
	maxBuffered = 256 << 10
	// flushTimeout is how long Close waits for the peer to accept the remaining output.
	flushTimeout = 250 * time.Millisecond
)

// A wire is the connection underneath yamux. It detects a silent peer. It also coalesces writes, because yamux
// writes each header and body separately, and those system calls would cost more than the commands in them.
type wire struct {
	net.Conn
	renewAt time.Time     // when Read next extends the deadline
	flushed chan struct{} // closed when run has returned

	mu      sync.Mutex
	changed sync.Cond
	buf     []byte // guarded by mu
	closed  bool   // guarded by mu
}

func newWire(nc net.Conn) *wire {
	w := &wire{Conn: nc, flushed: make(chan struct{})}
	w.changed.L = &w.mu
	go w.run()
	return w
}

func (w *wire) Read(b []byte) (int, error) {
	if now := time.Now(); now.After(w.renewAt) {
		w.renewAt = now.Add(pingInterval / 4)
		_ = w.Conn.SetReadDeadline(now.Add(silenceTimeout))
	}
	return w.Conn.Read(b)
}

func (w *wire) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.buf) >= maxBuffered && !w.closed {
		w.changed.Wait()
	}
	if w.closed {
		return 0, net.ErrClosed
	}
	w.buf = append(w.buf, b...)
	w.changed.Broadcast()
	return len(b), nil
}

// run writes the output until the wire is closed or fails.
func (w *wire) run() {
	defer close(w.flushed)
	defer w.Conn.Close()
	defer w.refuseWrites()
	for out := w.take(nil); len(out) > 0; out = w.take(out) {
		if _, err := w.Conn.Write(out); err != nil {
			return
		}
	}
}

// take waits for output, and exchanges its buffer for spare. It returns nothing once the wire is closed and flushed.
func (w *wire) take(spare []byte) []byte {
	w.mu.Lock()
	for len(w.buf) == 0 && !w.closed {
		w.changed.Wait()
	}
	w.mu.Unlock()
	runtime.Gosched() // let the runnable clients add to this write
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.buf
	w.buf = spare[:0]
	w.changed.Broadcast()
	return out
}

func (w *wire) refuseWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.changed.Broadcast()
}

func (w *wire) Close() error {
	w.refuseWrites()
	_ = w.Conn.SetWriteDeadline(time.Now().Add(flushTimeout))
	<-w.flushed
	return nil
}
