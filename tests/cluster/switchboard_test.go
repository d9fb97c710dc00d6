//go:build integration

package cluster

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/ports"
)

// switchboard carries all connections between some nodes. It knows who has dialled whom, so a test
// decides which news reaches a node, and when.
type switchboard struct {
	doors map[string]net.Listener // by node id
	all   sync.WaitGroup

	mu     sync.Mutex
	wires  []*wire                    // guarded by mu
	barred func(from, to string) bool // guarded by mu; who gets no new wire
}

// wire is one connection, which node from has dialled.
type wire struct {
	from, to        string
	dialler, target net.Conn
	gate            atomic.Pointer[chan struct{}] // if set, answers wait until it is closed
	quiet           atomic.Bool                   // the end of one side is kept from the other
}

// startSwitchboard stands in front of nodes that were not started yet.
func startSwitchboard(t *testing.T, nodes []*proc.Node) *switchboard {
	t.Helper()
	b := &switchboard{doors: map[string]net.Listener{}, barred: func(_, _ string) bool { return false }}
	for _, n := range nodes {
		ln, err := net.Listen("tcp", ports.Free(t))
		proc.Must(t, err)
		b.doors[n.ID] = ln
		n.Flags = append(n.Flags, "--raft-advertise", ln.Addr().String())
	}
	for _, n := range nodes {
		b.all.Go(func() {
			for {
				conn, err := b.doors[n.ID].Accept()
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

// connect makes a wire for a connection to a node. The greeting has the ids of both ends.
func (b *switchboard) connect(dialler net.Conn, to *proc.Node) {
	l := &wire{to: to.ID, dialler: dialler}
	greeting := make([]byte, 4<<10)
	n, err := dialler.Read(greeting)
	for id := range b.doors {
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
	b.all.Go(l.carryAnswers)
	_, _ = io.Copy(l.target, io.MultiReader(bytes.NewReader(greeting[:n]), dialler))
}

func (b *switchboard) add(l *wire) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wires = append(b.wires, l)
	return !b.barred(l.from, l.to)
}

// carryAnswers reads on while the gate is shut, so that answers outlast their sender's side.
func (l *wire) carryAnswers() {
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
		_, _ = l.dialler.Write(b) // the other direction notices the end
	}
}

func (l *wire) end() {
	if !l.quiet.Load() {
		l.dialler.Close()
		l.target.Close()
	}
}

// each calls do for the wires that which picks.
func (b *switchboard) each(which func(from, to string) bool, do func(*wire)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.wires {
		if which(l.from, l.to) {
			do(l)
		}
	}
}

// holdAnswers keeps back the answers on some wires, until release is called.
func (b *switchboard) holdAnswers(which func(from, to string) bool) (release func()) {
	gate := make(chan struct{})
	b.each(which, func(l *wire) { l.gate.Store(&gate) })
	return sync.OnceFunc(func() { close(gate) })
}

// cutOff parts some nodes from the others for good. To the others it looks as if their processes
// had ended: the connections close, and new ones are refused. They notice nothing themselves.
func (b *switchboard) cutOff(inside map[string]bool) {
	crosses := func(from, to string) bool { return inside[from] != inside[to] }
	b.mu.Lock()
	b.barred = crosses
	b.mu.Unlock()
	for id := range inside {
		b.doors[id].Close()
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
	for _, ln := range b.doors {
		ln.Close()
	}
	b.mu.Lock()
	b.barred = func(_, _ string) bool { return true }
	for _, l := range b.wires {
		l.quiet.Store(false)
		l.end()
	}
	b.mu.Unlock()
	b.all.Wait()
}
