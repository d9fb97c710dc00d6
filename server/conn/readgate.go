package conn

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// A reply of largeReply bytes engages a ReadGate, until quietReads smaller ones have followed.
	largeReply = 128 << 10
	quietReads = 4096
	// slotTimeout is how long reads may keep all slots before they forfeit them. It doubles for each
	// set of forfeited slots whose reads still run, since an overloaded node must not admit ever more.
	slotTimeout  = 100 * time.Millisecond
	maxDoublings = 5
)

// A ReadGate limits how many replies are built at once while replies are large. A reply counts toward a
// BufferMemory only when it is complete, so thousands of reads could otherwise pass the limit together. It is
// safe for concurrent use.
type ReadGate struct {
	engaged atomic.Int64  // reads left until the gate disengages
	running atomic.Int64  // reads between Enter and Leave
	turn    chan struct{} // held by the next read to enter
	slots   chan struct{} // guarded by turn
}

// NewReadGate returns a gate that is not engaged.
func NewReadGate() *ReadGate {
	return &ReadGate{turn: make(chan struct{}, 1), slots: make(chan struct{}, runtime.NumCPU())}
}

// Engaged reports whether reads must call Enter.
func (g *ReadGate) Engaged() bool { return g.engaged.Load() > 0 }

// Enter waits for a slot, which the caller must pass to Leave.
func (g *ReadGate) Enter() (slot chan struct{}) {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	defer g.running.Add(1)
	g.engaged.Add(-1)
	if len(g.slots) == cap(g.slots) {
		forfeited := max(int(g.running.Load())/cap(g.slots)-1, 0)
		select {
		case g.slots <- struct{}{}:
			return g.slots
		case <-time.After(slotTimeout << min(forfeited, maxDoublings)): // long reads must not hold up the others
			g.slots = make(chan struct{}, cap(g.slots))
		}
	}
	g.slots <- struct{}{}
	return g.slots
}

// Leave ends a read that wrote its reply to w. slot is nil if the read did not call Enter.
func (g *ReadGate) Leave(slot chan struct{}, w *Writer) {
	if b := w.Replies.Bytes(); len(b) >= largeReply {
		w.replyMemory.Set(cap(b))
		g.engaged.Store(quietReads)
	}
	if slot != nil {
		g.running.Add(-1)
		<-slot
	}
}
