//go:build integration

package cluster

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// switchboard proxies all connections between nodes. It knows both ends of each connection, so a
// test can control which messages reach a node, and when.
type switchboard struct {
	listeners map[string]net.Listener // by node id
	all       sync.WaitGroup
	trap      atomic.Pointer[trap] // may be nil

	mu      sync.Mutex
	wires   []*wire                    // guarded by mu
	blocked func(from, to string) bool // guarded by mu; rejects new connections
}

// wire is one proxied connection, dialed by node from.
type wire struct {
	from, to        string
	dialler, target net.Conn
	gate            atomic.Pointer[chan struct{}] // if set, responses are held until it is closed
	quiet           atomic.Bool                   // do not propagate a close to the other side
}

// startSwitchboard places a proxy in front of unstarted nodes.
func startSwitchboard(t *testing.T, nodes []*proc.Node) *switchboard {
	t.Helper()
	b := &switchboard{listeners: map[string]net.Listener{}, blocked: func(_, _ string) bool { return false }}
	for _, n := range nodes {
		ln, err := net.Listen("tcp", ports.Free(t))
		proc.Must(t, err)
		b.listeners[n.ID] = ln
		n.Flags = append(n.Flags, "--raft-advertise", ln.Addr().String())
	}
	for _, n := range nodes {
		b.all.Go(func() {
			for {
				conn, err := b.listeners[n.ID].Accept()
				if err != nil {
					return
				}
				b.all.Go(func() { b.connect(conn, n) })
			}
		})
	}
	t.Cleanup(b.close)
	return b
}

// connect proxies a connection to a node. The handshake identifies both ends.
func (b *switchboard) connect(dialler net.Conn, to *proc.Node) {
	l := &wire{to: to.ID, dialler: dialler}
	greeting := make([]byte, 4<<10)
	n, err := dialler.Read(greeting)
	for id := range b.listeners {
		if id != to.ID && bytes.Contains(greeting[:n], []byte(id)) {
			l.from = id
		}
	}
	if err == nil {
		l.target, err = net.Dial("tcp", to.Raft)
	}
	if err != nil {
		dialler.Close()
		return
	}
	defer l.end()
	if !b.add(l) {
		return
	}
	b.all.Go(l.relayResponses)
	_, _ = io.Copy(requestRelay{b, l}, io.MultiReader(bytes.NewReader(greeting[:n]), dialler))
}

// A trap holds the first request that contains its marker, and those behind it.
type trap struct {
	marker []byte
	gate   chan struct{}
}

type requestRelay struct {
	board *switchboard
	wire  *wire
}

func (r requestRelay) Write(b []byte) (int, error) {
	if t := r.board.trap.Load(); t != nil && bytes.Contains(b, t.marker) && r.board.trap.CompareAndSwap(t, nil) {
		r.wire.quiet.Store(true)
		<-t.gate
	}
	return r.wire.target.Write(b)
}

func (b *switchboard) add(l *wire) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wires = append(b.wires, l)
	return !b.blocked(l.from, l.to)
}

// relayResponses keeps reading while the gate is shut, so that held responses survive the sender's
// close.
func (l *wire) relayResponses() {
	answers := make(chan []byte, 1<<10)
	go func() {
		defer close(answers)
		for {
			b := make([]byte, 4<<10)
			n, err := l.target.Read(b)
			if err != nil {
				return
			}
			answers <- b[:n]
		}
	}()
	defer l.end()
	for b := range answers {
		if gate := l.gate.Load(); gate != nil {
			<-*gate
		}
		_, _ = l.dialler.Write(b) // the other direction detects the close
	}
}

func (l *wire) end() {
	if !l.quiet.Load() {
		l.dialler.Close()
		l.target.Close()
	}
}

// each calls do for every wire selected by which.
func (b *switchboard) each(which func(from, to string) bool, do func(*wire)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.wires {
		if which(l.from, l.to) {
			do(l)
		}
	}
}

// holdResponses holds the responses on the selected wires until release is called.
func (b *switchboard) holdResponses(which func(from, to string) bool) (release func()) {
	gate := make(chan struct{})
	b.each(which, func(l *wire) { l.gate.Store(&gate) })
	return sync.OnceFunc(func() { close(gate) })
}

// holdRequest holds the next request that contains marker until release is called. Its receiver never sees the wire close.
func (b *switchboard) holdRequest(marker string) (release func()) {
	t := &trap{[]byte(marker), make(chan struct{})}
	b.trap.Store(t)
	return sync.OnceFunc(func() { close(t.gate) })
}

// partition permanently isolates the nodes in inside. The other nodes see closed and refused
// connections, as if the processes had exited. The isolated nodes see no error.
func (b *switchboard) partition(inside map[string]bool) {
	crosses := func(from, to string) bool { return inside[from] != inside[to] }
	b.mu.Lock()
	b.blocked = crosses
	b.mu.Unlock()
	for id := range inside {
		b.listeners[id].Close()
	}
	b.each(crosses, func(l *wire) {
		if l.quiet.Store(true); inside[l.from] {
			l.target.Close()
		} else {
			l.dialler.Close()
		}
	})
}

func (b *switchboard) close() {
	for _, ln := range b.listeners {
		ln.Close()
	}
	b.mu.Lock()
	b.blocked = func(_, _ string) bool { return true }
	for _, l := range b.wires {
		l.quiet.Store(false)
		l.end()
	}
	b.mu.Unlock()
	b.all.Wait()
}
