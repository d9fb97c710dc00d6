// Package blocking has the clients that wait for keys, on the node that leads. It knows who
// has waited longest, and decides who goes into the next log entry. It knows nothing of
// Raft.
package blocking

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// List has all waiters. Any goroutine may call its methods. None of them calls a Done while
// it holds the lock.
type List struct {
	maxBytes int
	wake     chan struct{}
	count    atomic.Int64 // waiters in the list
	work     atomic.Int64 // len(urgent) + len(due)

	mu     sync.Mutex
	spots  map[id]*spot // guarded by mu; those with a line
	urgent []*Waiter    // guarded by mu; they must run with the next entry
	due    []*spot      // guarded by mu; something may have come for them, in this order
	bytes  int          // guarded by mu; size of all waiters
	last   uint64       // guarded by mu; the order of the newest waiter
	picks  uint64       // guarded by mu; how often Pick was called
	closed error        // guarded by mu; why the list is closed; nil while it is open
}

// Waiter is a blocking command that has found nothing yet.
type Waiter struct {
	api.Proposal
	// Size is roughly how many bytes the command takes in an entry.
	Size int
	want fsm.Wait
	came time.Time // when it began to wait

	// List.mu guards the rest.

	state    state
	recalled bool    // it was taken back while it was underway
	urgent   bool    // it must run, whether something comes or not
	order    uint64  // the longest waiting has the lowest
	places   []place // one for each key
}

// state is where a Waiter is.
type state uint8

const (
	outside  state = iota // not in the list: it is still coming, or its wait has ended
	waits                 // in the list
	underway              // in the list, and in an entry whose outcome is not known
)

// reads reports whether the waiter changes nothing: it is an XREAD.
func (w *Waiter) reads() bool { return w.Commands[0].Read }

// id names a key.
type id struct {
	db  int
	key string
}

// New returns an empty list for waiters of at most maxBytes together.
func New(maxBytes int) *List {
	return &List{maxBytes: maxBytes, wake: make(chan struct{}, 1), spots: map[id]*spot{}}
}

// NewWaiter returns a waiter of that size. Nobody knows it before Add.
func NewWaiter(p api.Proposal, size int) *Waiter {
	p.Waits = true
	return &Waiter{Proposal: p, Size: size, came: time.Now()}
}

// Wake receives a value after something came that Pick should look at. It may receive one
// too many.
func (l *List) Wake() <-chan struct{} { return l.wake }

// Any reports whether somebody waits.
func (l *List) Any() bool { return l.count.Load() > 0 }

// Due reports whether Pick may find somebody, even without proposals. What has come for those
// who have gone since is still counted until the next Pick.
func (l *List) Due() bool { return l.work.Load() > 0 && l.Any() }

// Add puts a waiter behind all others. urgent says that it must run with the next entry,
// whether something comes or not. If there is an error, the waiter was not added.
func (l *List) Add(w *Waiter, want *fsm.Wait, urgent bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed != nil:
		return l.closed
	case l.bytes > 0 && l.bytes+w.Size > l.maxBytes:
		return api.ErrOverloaded
	}
	l.last++
	w.want, w.order, w.state, w.urgent = *want, l.last, waits, urgent
	w.places = make([]place, len(want.Keys))
	for i := range w.places {
		w.places[i] = place{w: w, key: i}
		l.spotOf(id{w.DB, string(want.Keys[i])}).add(&w.places[i])
	}
	l.bytes += w.Size
	l.count.Add(1)
	if urgent {
		if len(l.urgent) > 2*int(l.count.Load()) {
			l.forget()
		}
		l.urgent = append(l.urgent, w)
		l.note()
	}
	return nil
}

// forget drops from urgent who has gone. Pick does so too, but only while this node leads. The
// caller holds l.mu.
func (l *List) forget() {
	l.urgent = slices.DeleteFunc(l.urgent, func(w *Waiter) bool { return w.state == outside })
}

func (l *List) spotOf(key id) *spot {
	s := l.spots[key]
	if s == nil {
		s = &spot{id: key}
		l.spots[key] = s
	}
	return s
}

// note counts the work, and wakes who does it. The caller holds l.mu.
func (l *List) note() {
	n := len(l.urgent) + len(l.due)
	l.work.Store(int64(n))
	if n == 0 {
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// remove takes a waiter out of the list. The caller holds l.mu.
func (l *List) remove(w *Waiter) {
	for i := range w.places {
		if s := w.places[i].leave(); len(s.lines) == 0 {
			delete(l.spots, s.id)
		}
	}
	w.state, w.places = outside, nil
	l.bytes -= w.Size
	l.count.Add(-1)
}

// TakeBack ends a wait. After it has returned, the waiter is in no entry that is composed
// later. If it is in one already, the outcome of that entry decides.
func (l *List) TakeBack(w *Waiter) {
	l.mu.Lock()
	waited := w.state == waits
	if waited {
		l.remove(w)
	}
	w.recalled = true
	l.mu.Unlock()
	if waited {
		w.Done(nil, nil)
	}
}

// Signal notes that something may have come for those who wait for these keys. It is for
// fsm.Machine.OnSignals.
func (l *List) Signal(signals []fsm.Signal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, signal := range signals {
		if signal.Key != nil {
			if s := l.spots[id{signal.DB, string(signal.Key)}]; s != nil {
				l.expect(s)
			}
			continue
		}
		for key, s := range l.spots {
			if key.db == signal.DB {
				l.expect(s)
			}
		}
	}
	l.note()
}

// expect has Pick look at a spot. The caller holds l.mu.
func (l *List) expect(s *spot) {
	if !s.due {
		s.due = true
		l.due = append(l.due, s)
	}
}

// ended is a waiter that was removed, with what its Done must be told.
type ended struct {
	w     *Waiter
	reply []byte
	err   error
}

func tell(all []ended) {
	for _, e := range all {
		e.w.Done(e.reply, e.err)
	}
}

// Finish tells what became of waiters whose entry was applied. One without a reply got
// nothing, and waits on at its old place.
func (l *List) Finish(ws []*Waiter, reply func(i int) []byte) {
	l.conclude(ws, func(i int, w *Waiter) (done bool, _ ended) {
		w.urgent = false
		r := reply(i)
		return len(r) > 0, ended{w, r, nil}
	})
}

// PutBack says that the entry of these waiters was certainly not logged.
func (l *List) PutBack(ws []*Waiter) {
	l.conclude(ws, func(int, *Waiter) (bool, ended) { return false, ended{} })
}

// Abandon says that the outcome of these waiters' entry is not known. Those that only read
// have taken nothing in any case, and wait on.
func (l *List) Abandon(ws []*Waiter, err error) {
	l.conclude(ws, func(_ int, w *Waiter) (bool, ended) { return !w.reads(), ended{w, nil, err} })
}

// conclude ends the waits that are done and those that were taken back meanwhile. The
// others wait on, at their old places.
func (l *List) conclude(ws []*Waiter, outcome func(i int, w *Waiter) (done bool, how ended)) {
	if len(ws) == 0 {
		return
	}
	var all []ended
	l.mu.Lock()
	for i, w := range ws {
		switch done, how := outcome(i, w); {
		case done:
			l.remove(w)
			all = append(all, how)
		case w.recalled:
			l.remove(w)
			all = append(all, ended{w: w})
		default:
			w.state = waits
			if w.urgent {
				l.urgent = append(l.urgent, w)
			}
		}
	}
	l.note()
	l.mu.Unlock()
	tell(all)
}

// Refuse ends the waits that have lasted at least that long, with an error. None of them
// has taken anything. Those in an entry whose outcome is not known yet are left out.
func (l *List) Refuse(err error, long time.Duration) {
	var all []ended
	now := time.Now()
	l.mu.Lock()
	for _, s := range l.spots {
		for _, line := range s.lines {
			for p := line.first; p != nil; p = p.next {
				if w := p.w; w.state == waits && now.Sub(w.came) >= long && p == &w.places[0] {
					all = append(all, ended{w, nil, err})
				}
			}
		}
	}
	for _, e := range all {
		l.remove(e.w)
	}
	l.forget()
	l.mu.Unlock()
	tell(all)
}

// Close refuses all waiters with the error why, now and later. None may be in an entry any
// more.
func (l *List) Close(why error) {
	l.mu.Lock()
	l.closed = why
	l.mu.Unlock()
	l.Refuse(why, 0)
}
