//go:build timing

package cluster

import (
	"fmt"
	"net"
	"strings"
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

// With each --network value, leadership is stable at the intended latency, and a killed leader is
// replaced before pending requests time out. The proxies stay up, so only the timers can detect the
// failure.
func TestNetworkProfileLatency(t *testing.T) {
	for _, tt := range []struct {
		network   string
		roundTrip time.Duration
	}{
		{"lan", 20 * time.Millisecond},
		{"wan", 150 * time.Millisecond},
	} {
		t.Run(tt.network, func(t *testing.T) {
			var nodes []*proc.Node
			for i := range 3 {
				n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), "--network", tt.network)
				n.Flags = append(n.Flags, "--raft-advertise", startDelayProxy(t, n.Raft, tt.roundTrip).ln.Addr().String())
				nodes = append(nodes, n)
			}
			c := proc.StartClusterOf(t, nodes...)
			before := leadership(t, c)
			leader := c.Leader()
			for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
				began := time.Now()
				leader.MustDo("SET", "k", "v")
				if took := time.Since(began); took < tt.roundTrip {
					t.Fatalf("a write took %s: the proxies add no latency", took)
				}
			}
			if after := leadership(t, c); after != before {
				t.Errorf("leader is %s, want %s", after, before)
			}
			follower := c.Follower()
			began := time.Now()
			leader.Kill()
			proc.Eventually(t, proc.Timeout, "a write", func() error {
				_, err := follower.Do("SET", "k", "w")
				if err != nil && strings.HasPrefix(err.Error(), "MOVED ") {
					for _, n := range nodes {
						if strings.HasSuffix(err.Error(), n.RESP) && n != leader {
							follower = n
						}
					}
				}
				if err != nil && strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
					t.Errorf("a request was refused after %s", time.Since(began))
				}
				return err
			})
			fmt.Printf("%s, round trip %s: the next write was acknowledged %s after kill -9\n", tt.network, tt.roundTrip, time.Since(began).Round(time.Millisecond))
		})
	}
}
