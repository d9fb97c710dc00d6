// Package blocking tracks blocked clients on the leader and picks, in FIFO order, which of their
// commands to retry in the next log entry. It does not depend on Raft.
package blocking

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// List holds all waiters. It is safe for concurrent use, and never calls a waiter's Done while
// holding its lock.
type List struct {
	minBytes int
	wake     chan struct{}
	count    atomic.Int64 // number of waiters
	work     atomic.Int64 // len(urgent) + len(ready)

	mu        sync.Mutex            // guards the fields below
	byKey     map[dbKey]*keyWaiters // keys that have waiters
	urgent    []*Waiter             // waiters that must run in the next entry
	ready     []*keyWaiters         // keys that may have new data, in signal order
	suspended []*Waiter             // waiters that were suspended; some may have been removed since
	bytes     int                   // total size of the forwarded waiters
	lastSeq   uint64                // sequence number of the newest waiter
	picks     uint64                // number of Pick calls
	claimers  claimPoll
	closed    error // error for new waiters after Close
}

// Waiter is a blocking command that has not been served yet.
type Waiter struct {
	api.Proposal
	// Size is the approximate size of the command in a log entry.
	Size  int
	want  fsm.Wait
	since time.Time // when the wait began

	// The remaining fields are guarded by List.mu.

	state    state
	canceled bool   // canceled while in flight
	urgent   bool   // must run even without new data
	seq      uint64 // arrival order
	nodes    []node // one per key
}

type state uint8

const (
	detached  state = iota // not added yet, or finished
	waiting                // in the list
	inFlight               // in the list and in an entry whose outcome is pending
	suspended              // in the list, but passed over until its lease is renewed
)

// readOnly reports whether the command consumes nothing, like XREAD.
func (w *Waiter) readOnly() bool { return w.Commands[0].Read }

// charge returns the bytes that w adds to List.bytes. It is 0 for a local client, whose command is already counted as
// part of that client's buffers.
func (w *Waiter) charge() int {
	if w.Ticket.Term == 0 {
		return 0
	}
	return w.Size
}

type dbKey struct {
	db  int
	key string
}

// New returns an empty List. Forwarded waiters may always use minBytes in total, even if less memory is free.
func New(minBytes int) *List {
	return &List{minBytes: minBytes, wake: make(chan struct{}, 1), byKey: map[dbKey]*keyWaiters{}}
}

// NewWaiter returns a waiter for p, to be passed to Add.
func NewWaiter(p api.Proposal, size int) *Waiter {
	p.Waits = true
	return &Waiter{Proposal: p, Size: size, since: time.Now()}
}

// Wake returns a channel that signals work for Pick. Spurious signals are possible.
func (l *List) Wake() <-chan struct{} { return l.wake }

// Any reports whether there are any waiters.
func (l *List) Any() bool { return l.count.Load() > 0 }

// Due reports whether Pick may return waiters even for an entry without proposals. It may report a
// false positive if a signaled key has lost its waiters since the last Pick.
func (l *List) Due() bool { return l.work.Load() > 0 && l.Any() }

// Fits reports whether there is memory for w. Forwarded waiters may take half of what would be free without them.
// free returns the bytes that the node can still allocate.
func (l *List) Fits(w *Waiter, free func() int64) bool {
	if w.charge() == 0 {
		return true
	}
	l.mu.Lock()
	total := l.bytes + w.charge()
	l.mu.Unlock()
	return total <= l.minBytes || int64(total) <= free()
}

// Add appends w to the list. An urgent waiter runs in the next entry even without new data. On
// error w is not added.
func (l *List) Add(w *Waiter, want *fsm.Wait, urgent bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed != nil {
		return l.closed
	}
	l.lastSeq++
	w.want, w.seq, w.state, w.urgent = *want, l.lastSeq, waiting, urgent
	w.nodes = make([]node, len(want.Keys))
	for i := range w.nodes {
		w.nodes[i] = node{w: w, key: i}
		l.waitersFor(dbKey{w.DB, string(want.Keys[i])}).add(&w.nodes[i])
	}
	l.watchClaims(w)
	l.bytes += w.charge()
	l.count.Add(1)
	if urgent {
		if len(l.urgent) > 2*int(l.count.Load()) {
			l.pruneUrgent()
		}
		l.urgent = append(l.urgent, w)
		l.notify()
	}
	return nil
}

// pruneUrgent drops finished waiters from l.urgent. Pick also drops them, but it runs only on the
// leader. l.mu must be held.
func (l *List) pruneUrgent() {
	l.urgent = slices.DeleteFunc(l.urgent, func(w *Waiter) bool { return w.state == detached })
}

func (l *List) waitersFor(key dbKey) *keyWaiters {
	s := l.byKey[key]
	if s == nil {
		s = &keyWaiters{id: key}
		l.byKey[key] = s
	}
	return s
}

// notify updates l.work and signals Wake if there is work. l.mu must be held.
func (l *List) notify() {
	n := len(l.urgent) + len(l.ready)
	l.work.Store(int64(n))
	if n == 0 {
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// remove unlinks w. l.mu must be held.
func (l *List) remove(w *Waiter) {
	for i := range w.nodes {
		if s := w.nodes[i].unlink(); s.first == nil {
			delete(l.byKey, s.id)
		}
	}
	l.unwatchClaims(w)
	w.state, w.nodes = detached, nil
	l.bytes -= w.charge()
	l.count.Add(-1)
}

// Cancel ends a wait. Once it returns, w will not be picked again. If w is already in flight, its
// log entry may still serve it.
func (l *List) Cancel(w *Waiter) {
	l.mu.Lock()
	waited := w.state == waiting || w.state == suspended
	if waited {
		l.remove(w)
	}
	w.canceled = true
	l.mu.Unlock()
	if waited {
		w.Done(nil, nil)
	}
}

// Signal marks keys that may have new data. It is the callback for fsm.Machine.OnSignals.
func (l *List) Signal(signals []fsm.Signal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, signal := range signals {
		if signal.Key != nil {
			if s := l.byKey[dbKey{signal.DB, string(signal.Key)}]; s != nil {
				l.markReady(s)
			}
			continue
		}
		for key, s := range l.byKey {
			if key.db == signal.DB {
				l.markReady(s)
			}
		}
	}
	l.notify()
}

// markReady schedules a key for the next Pick. l.mu must be held.
func (l *List) markReady(s *keyWaiters) {
	if !s.ready {
		s.ready = true
		l.ready = append(l.ready, s)
	}
}

// result is a removed waiter and the arguments for its Done.
type result struct {
	w     *Waiter
	reply []byte
	err   error
}

func complete(all []result) {
	for _, e := range all {
		e.w.Done(e.reply, e.err)
	}
}

// Finish completes the waiters of an applied entry. A waiter with an empty reply was not served and
// keeps its position.
func (l *List) Finish(ws []*Waiter, reply func(i int) []byte) {
	l.resolve(ws, func(i int, w *Waiter) (done bool, _ result) {
		w.urgent, w.Commands[0].Postponed = w.Commands[0].Postponed && !w.Blocked, false
		r := reply(i)
		return len(r) > 0, result{w, r, nil}
	})
}

// PutBack returns waiters to the list after their entry was definitely not logged.
func (l *List) PutBack(ws []*Waiter) {
	l.resolve(ws, func(int, *Waiter) (bool, result) { return false, result{} })
}

// Abandon fails the waiters of an entry whose outcome is unknown. Read-only waiters cannot have
// consumed anything, so they keep waiting.
func (l *List) Abandon(ws []*Waiter, err error) {
	l.resolve(ws, func(_ int, w *Waiter) (bool, result) { return !w.readOnly(), result{w, nil, err} })
}

// resolve removes the waiters that are done or were canceled in flight. The others keep their
// positions.
func (l *List) resolve(ws []*Waiter, outcome func(i int, w *Waiter) (done bool, res result)) {
	if len(ws) == 0 {
		return
	}
	var all []result
	l.mu.Lock()
	for i, w := range ws {
		switch done, res := outcome(i, w); {
		case done:
			l.remove(w)
			all = append(all, res)
		case w.canceled:
			l.remove(w)
			all = append(all, result{w: w})
		default:
			w.state = waiting
			if w.urgent {
				l.urgent = append(l.urgent, w)
			}
		}
	}
	l.notify()
	l.mu.Unlock()
	complete(all)
}

// Refuse fails with err all waiters that have waited at least minAge, except those in flight. None
// of the failed commands has had an effect.
func (l *List) Refuse(err error, minAge time.Duration) {
	var all []result
	now := time.Now()
	l.mu.Lock()
	for _, s := range l.byKey {
		for q := s.first; q != nil; q = q.newer {
			for p := q.first; p != nil; p = p.next {
				if w := p.w; w.state != inFlight && now.Sub(w.since) >= minAge && p == &w.nodes[0] {
					all = append(all, result{w, nil, err})
				}
			}
		}
	}
	for _, e := range all {
		l.remove(e.w)
	}
	l.pruneUrgent()
	l.mu.Unlock()
	complete(all)
}

// Close fails all current and future waiters with reason. No waiter may be in flight.
func (l *List) Close(reason error) {
	l.mu.Lock()
	l.closed = reason
	l.mu.Unlock()
	l.Refuse(reason, 0)
}
