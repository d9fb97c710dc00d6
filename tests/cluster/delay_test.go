//go:build integration || timing

package cluster

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// delayProxy simulates a distant node by delaying traffic by half a round trip in each direction.
type delayProxy struct {
	ln     net.Listener
	target string
	delay  time.Duration
	all    sync.WaitGroup

	mu     sync.Mutex
	closed bool              // guarded by mu
	conns  map[net.Conn]bool // guarded by mu
}

// startDelayProxy starts a proxy to target.
func startDelayProxy(t *testing.T, target string, roundTrip time.Duration) *delayProxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	f := &delayProxy{ln: ln, target: target, delay: roundTrip / 2, conns: map[net.Conn]bool{}}
	f.all.Go(f.accept)
	t.Cleanup(f.close)
	return f
}

func (f *delayProxy) accept() {
	for {
		near, err := f.ln.Accept()
		if err != nil {
			return
		}
		f.all.Go(func() { f.serve(near) })
	}
}

// serve proxies one connection until either end closes it.
func (f *delayProxy) serve(near net.Conn) {
	defer near.Close()
	if !f.track(near) {
		return
	}
	there, err := net.Dial("tcp", f.target)
	if err != nil {
		return
	}
	defer there.Close()
	if !f.track(there) {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { f.pipe(near, there) })
	both.Go(func() { f.pipe(there, near) })
	both.Wait()
}

// pipe copies data with a delay, then closes the destination.
func (f *delayProxy) pipe(from, to net.Conn) {
	type chunk struct {
		bytes []byte
		due   time.Time
	}
	chunks := make(chan chunk, 1<<10)
	f.all.Go(func() {
		defer to.Close()
		for p := range chunks {
			time.Sleep(time.Until(p.due)) // simulated latency
			if _, err := to.Write(p.bytes); err != nil {
				from.Close() // stop the reader
			}
		}
	})
	defer close(chunks)
	for {
		b := make([]byte, 32<<10)
		n, err := from.Read(b)
		if n > 0 {
			chunks <- chunk{b[:n], time.Now().Add(f.delay)}
		}
		if err != nil {
			return
		}
	}
}

// track registers a connection to be closed at shutdown.
func (f *delayProxy) track(c net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c] = true
	return !f.closed
}

func (f *delayProxy) close() {
	f.ln.Close()
	f.mu.Lock()
	f.closed = true
	for c := range f.conns {
		c.Close()
	}
	f.mu.Unlock()
	f.all.Wait()
}
