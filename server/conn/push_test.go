package conn

import (
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

// layeredConn hides its socket from direct writes, as TLS does, and counts the bytes written.
type layeredConn struct {
	net.Conn
	written    atomic.Int64
	afterWrite func() // may be nil
}

func (c *layeredConn) TCP() *net.TCPConn { return c.Conn.(*net.TCPConn) }

func (c *layeredConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.written.Add(int64(n))
	if c.afterWrite != nil {
		c.afterWrite()
	}
	return n, err
}

func newUnlimitedWriter(t *testing.T, nc net.Conn) *Writer {
	w := NewWriter(nc, new(PushWriter), &stats.Stats{}, func() *settings.OutputLimits { return &settings.OutputLimits{} })
	t.Cleanup(func() {
		nc.Close()
		w.Close()
	})
	return w
}

// AwaitPushes waits for the goroutine that writes to a TLS client, also through a pause.
func TestAwaitPushesWithoutDirectWrites(t *testing.T) {
	local, remote := socketPair(t)
	go func() { _, _ = io.Copy(io.Discard, remote) }()
	nc := &layeredConn{Conn: local}
	w := newUnlimitedWriter(t, nc)
	for i := range int64(200) {
		if i%2 == 1 {
			w.PausePushes()
			go w.ResumePushes()
		}
		w.Push([]byte("x"))
		w.AwaitPushes()
		if got := nc.written.Load(); got != i+1 {
			t.Fatalf("%d bytes are written, want %d", got, i+1)
		}
	}
}

// A client that has received its reply is idle, even if Flush has yet to release the held messages.
func TestAwaitPushesDuringFlush(t *testing.T) {
	local, _ := socketPair(t)
	nc := &layeredConn{Conn: local}
	w := newUnlimitedWriter(t, nc)
	written := make(chan int64, 1)
	nc.afterWrite = sync.OnceFunc(func() {
		go func() {
			w.AwaitPushes()
			written <- nc.written.Load()
		}()
		for waiting := false; !waiting && len(written) == 0; runtime.Gosched() {
			w.mu.Lock()
			waiting = w.changed != nil
			w.mu.Unlock()
		}
	})
	w.HoldPushes()
	w.Push([]byte("x"))
	w.Replies.Raw([]byte("y"))
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := <-written; got != 2 {
		t.Errorf("%d bytes are written, want 2", got)
	}
}

func TestAwaitPushesSkipsSlowClients(t *testing.T) {
	for name, prepare := range map[string]func(*net.TCPConn) *Writer{
		"full socket":     func(c *net.TCPConn) *Writer { return newUnlimitedWriter(t, c) },
		"full TLS socket": func(c *net.TCPConn) *Writer { return newUnlimitedWriter(t, &layeredConn{Conn: c}) },
		"held messages": func(c *net.TCPConn) *Writer {
			w := newUnlimitedWriter(t, c)
			w.HoldPushes()
			return w
		},
	} {
		local, remote := socketPair(t)
		_ = local.SetWriteBuffer(4 << 10)
		_ = remote.SetReadBuffer(4 << 10)
		w := prepare(local)
		w.Push(make([]byte, 1<<20))
		const calls = 20
		timeouts := 0 // a stall can only cause one
		for range calls {
			start := time.Now()
			w.Push([]byte("x"))
			if w.AwaitPushes(); time.Since(start) >= maxAwait/2 {
				timeouts++
			}
		}
		if timeouts >= calls/2 {
			t.Errorf("%s: %d of %d calls waited for the client", name, timeouts, calls)
		}
		if _, messages := w.Pending(); messages == 0 {
			t.Errorf("%s: everything was written", name)
		}
	}
}
