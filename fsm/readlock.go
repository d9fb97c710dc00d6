package fsm

import (
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/internal/memo"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A ReadScheduler balances long reads against writers. It has no effect on the state or on replies.
type ReadScheduler interface {
	// BeginLong blocks until a read that is likely to take milliseconds may start. EndLong follows
	// when the read is done.
	BeginLong()
	EndLong()
	// AfterGrace calls fn on another goroutine once a writer has waited long enough for the reads in
	// progress, unless stop is called first.
	AfterGrace(fn func()) (stop func() bool)
}

// SetReadScheduler must be called before m is used. Without a scheduler, long reads are not limited
// and a writer overtakes reads at once.
func (m *Machine) SetReadScheduler(s ReadScheduler) { m.mu.scheduler = s }

// stateLock is the Machine's lock. Besides the shared and the exclusive mode, it offers readViews,
// which a writer waits for only briefly. It then overtakes their readers: it pins the view, and
// copies what the view shares before modifying it.
type stateLock struct {
	sync.RWMutex
	scheduler ReadScheduler // may be nil

	views      sync.Mutex  // guards the fields below; take the RWMutex first
	readerLeft sync.Cond   // signaled when a view that is not current loses its last reader
	current    *readView   // the view of the current state, or nil if no read has needed it yet
	spare      *readView   // an empty view, or nil
	pinned     []*readView // oldest first
	locking    bool        // a writer is in lock, and will call unpin before it returns
}

// readView is everything that a read needs, as of one log position. It is immutable while it has
// readers.
type readView struct {
	*published
	keys     keyspace.Mirror
	cache    *memo.Cache
	access   AccessTracker
	onNotify func(Class, []Notification)
	classes  Class

	readers   int  // guarded by stateLock.views
	overtaken bool // guarded by stateLock.views
}

// Together, the overtaken views may pin a fraction of the keyspace's size, but at least
// minPinnedLimit bytes.
const (
	pinnedFraction = 8
	minPinnedLimit = 64 << 20
)

// Lock acquires the exclusive lock. It waits for overtaken reads only while they pin too much memory.
func (l *stateLock) Lock() { l.lock(false) }

// lockDrained is like Lock, but waits for all reads, so that no view keeps any data alive.
func (l *stateLock) lockDrained() { l.lock(true) }

func (l *stateLock) lock(drain bool) {
	l.RWMutex.Lock()
	l.views.Lock()
	defer l.views.Unlock()
	l.locking = true
	if v := l.current; v != nil {
		l.current = nil
		if l.awaitReaders(v) {
			l.recycle(v)
		} else {
			v.keys.Pin()
			v.overtaken, l.pinned = true, append(l.pinned, v)
		}
	}
	for l.unpin(); len(l.pinned) > 0 && (drain || l.pinsTooMuch()); l.unpin() {
		l.readerLeft.Wait()
	}
	l.locking = false
}

// hasOvertaken reports whether a view is pinned. The caller holds the exclusive lock.
func (l *stateLock) hasOvertaken() bool { return len(l.pinned) > 0 }

// awaitOvertaken waits for all overtaken reads. The caller holds the exclusive lock.
func (l *stateLock) awaitOvertaken() {
	l.views.Lock()
	defer l.views.Unlock()
	l.locking = true
	for l.unpin(); len(l.pinned) > 0; l.unpin() {
		l.readerLeft.Wait()
	}
	l.locking = false
}

// awaitReaders reports whether v's readers have left within the grace period. Waiting for a short
// read costs less than copying a page for each write of the next entry.
func (l *stateLock) awaitReaders(v *readView) bool {
	if v.readers == 0 || l.scheduler == nil {
		return v.readers == 0
	}
	overdue := false
	stop := l.scheduler.AfterGrace(func() {
		l.views.Lock()
		defer l.views.Unlock()
		overdue = true
		l.readerLeft.Signal()
	})
	defer stop()
	for v.readers > 0 && !overdue {
		l.readerLeft.Wait()
	}
	return v.readers == 0
}

// pinsTooMuch reports whether the overtaken views exceed their memory limit. There must be at least
// one. Each page that a writer copies counts toward all older views, so the oldest accounts for all.
func (l *stateLock) pinsTooMuch() bool {
	oldest := l.pinned[0]
	return oldest.keys.Pinned() > max(oldest.bytes/pinnedFraction, minPinnedLimit)
}

// unpin releases the overtaken views that have no readers left. The caller holds both locks.
func (l *stateLock) unpin() {
	l.pinned = slices.DeleteFunc(l.pinned, func(v *readView) bool {
		unused := v.readers == 0
		if unused {
			l.recycle(v)
		}
		return unused
	})
}

// recycle empties v, which must not keep data alive that the writer is about to remove.
func (l *stateLock) recycle(v *readView) {
	v.keys.Clear()
	v.published, v.overtaken, l.spare = nil, false, v
}

// enterCurrent returns the view of the current state, or nil if there is none yet. The caller must
// pass a view to leave.
func (l *stateLock) enterCurrent() *readView {
	l.views.Lock()
	v := l.current
	if v != nil {
		v.readers++
	}
	l.views.Unlock()
	return v
}

// enter is like enterCurrent, but creates the view if necessary. The caller holds the shared lock.
func (l *stateLock) enter(m *Machine) *readView {
	l.views.Lock()
	defer l.views.Unlock()
	if l.current == nil {
		v := l.spare
		if v == nil {
			v = new(readView)
		}
		v.keys.Fill(m.keys)
		v.published, v.cache, v.access = m.status.current, m.cache, m.access
		v.onNotify, v.classes = m.observers.onNotify, m.observers.classes(v.system)
		l.current, l.spare = v, nil
	}
	l.current.readers++
	return l.current
}

// leave ends a read of v, and reports whether a writer has overtaken it.
func (l *stateLock) leave(v *readView) (overtaken bool) {
	l.views.Lock()
	v.readers--
	last, overtaken := v.readers == 0 && v != l.current, v.overtaken
	locking := l.locking
	l.views.Unlock()
	if last && locking {
		l.readerLeft.Signal()
	} else if last { // free the memory now, since no further entry may come
		l.RWMutex.Lock()
		l.views.Lock()
		l.unpin()
		l.views.Unlock()
		l.Unlock()
	}
	return overtaken
}
