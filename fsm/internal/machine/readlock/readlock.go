// Package readlock provides a lock whose readers do not hold up its writer for long.
//
// Besides the shared and the exclusive mode, it offers Views. The first read after a write copies the roots
// of the keyspace's tables into a View, which all reads share until the next write. A writer that finds no
// reader in the View discards it, and nothing is copied. Otherwise it waits briefly, and then overtakes the
// readers: it pins the View, and copies each shared page before changing it.
package readlock

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A Scheduler balances long reads against writers. It has no effect on the state or on replies.
type Scheduler interface {
	// BeginLong blocks until a read that is likely to take milliseconds may start. EndLong follows
	// when the read is done.
	BeginLong()
	EndLong()
	// AfterGrace calls fn on another goroutine once a writer has waited long enough for the reads in
	// progress, unless stop is called first.
	AfterGrace(fn func()) (stop func() bool)
}

// Lock guards a keyspace. S is whatever else a read needs, and must be immutable. Call Init first.
type Lock[S any] struct {
	sync.RWMutex
	// Scheduler may be nil, in which case a writer overtakes reads at once.
	Scheduler Scheduler

	// current is the view of the current state, or nil if no read has needed it yet. It changes only under views.
	current atomic.Pointer[View[S]]

	views      sync.Mutex // guards the fields below; take the RWMutex first
	readerLeft sync.Cond  // signaled when a view that is not current loses its last reader
	spare      *View[S]   // an empty view, or nil
	pinned     []*View[S] // oldest first
	locking    bool       // a writer is in lock, and will call unpin before it returns
	stalled    bool       // that writer waits for overtaken reads
}

// View is everything that a read needs, as of one log position. It is immutable while it has readers.
type View[S any] struct {
	State S
	Keys  keyspace.Mirror

	size      int64       // of the data in memory
	overtaken atomic.Bool // changes only under Lock.views

	_ [64]byte // every read changes readers, so it does not share a cache line with what they read
	// readers may briefly include a caller of EnterCurrent that will not use the view, even while the view is empty.
	readers atomic.Int64
}

// Together, the overtaken views may pin a fraction of the data in memory, but at least MinPinnedLimit
// bytes. A small write to a random key pins about 4 KiB.
const (
	pinnedFraction = 8
	MinPinnedLimit = 64 << 20
)

// Init prepares the zero Lock for use.
func (l *Lock[S]) Init() { l.readerLeft.L = &l.views }

// Lock acquires the exclusive lock. It waits for overtaken reads only while they pin too much memory.
func (l *Lock[S]) Lock() { l.lock(false) }

// LockDrained is like Lock, but waits for all reads, so that no view keeps any data alive.
func (l *Lock[S]) LockDrained() { l.lock(true) }

func (l *Lock[S]) lock(drain bool) {
	l.RWMutex.Lock()
	l.views.Lock()
	defer l.views.Unlock()
	l.locking = true
	if v := l.current.Swap(nil); v != nil {
		if l.awaitReaders(v) {
			l.recycle(v)
		} else {
			v.Keys.Pin()
			v.overtaken.Store(true)
			l.pinned = append(l.pinned, v)
		}
	}
	for l.unpin(); len(l.pinned) > 0 && (drain || l.pinsTooMuch()); l.unpin() {
		l.stalled = true
		l.readerLeft.Wait()
	}
	l.locking, l.stalled = false, false
}

// HasOvertaken reports whether a view is pinned. The caller holds the exclusive lock.
func (l *Lock[S]) HasOvertaken() bool { return len(l.pinned) > 0 }

// AwaitOvertaken waits for all overtaken reads. The caller holds the exclusive lock.
func (l *Lock[S]) AwaitOvertaken() {
	l.views.Lock()
	defer l.views.Unlock()
	l.locking = true
	for l.unpin(); len(l.pinned) > 0; l.unpin() {
		l.stalled = true
		l.readerLeft.Wait()
	}
	l.locking, l.stalled = false, false
}

// Stalled reports whether a writer is waiting for overtaken reads to end. It needs no lock.
func (l *Lock[S]) Stalled() bool {
	l.views.Lock()
	defer l.views.Unlock()
	return l.stalled
}

// Pinned estimates the memory that only the overtaken views keep alive, and returns its limit. There must be
// at least one such view, and the caller holds the exclusive lock. Each page that a writer copies counts
// toward all older views, so the oldest accounts for all.
func (l *Lock[S]) Pinned() (bytes, limit int64) {
	oldest := l.pinned[0]
	return oldest.Keys.Pinned(), max(oldest.size/pinnedFraction, MinPinnedLimit)
}

func (l *Lock[S]) pinsTooMuch() bool {
	bytes, limit := l.Pinned()
	return bytes > limit
}

// awaitReaders reports whether v's readers have left within the grace period. Waiting for a short
// read costs less than copying a page for each write of the next entry.
func (l *Lock[S]) awaitReaders(v *View[S]) bool {
	if unused := v.readers.Load() == 0; unused || l.Scheduler == nil {
		return unused
	}
	overdue := false
	stop := l.Scheduler.AfterGrace(func() {
		l.views.Lock()
		defer l.views.Unlock()
		overdue = true
		l.readerLeft.Signal()
	})
	defer stop()
	for v.readers.Load() > 0 {
		if overdue {
			return false
		}
		l.readerLeft.Wait()
	}
	return true
}

// unpin releases the overtaken views that have no readers left. The caller holds both locks.
func (l *Lock[S]) unpin() {
	l.pinned = slices.DeleteFunc(l.pinned, func(v *View[S]) bool {
		unused := v.readers.Load() == 0
		if unused {
			l.recycle(v)
		}
		return unused
	})
}

// recycle empties v, which must not keep data alive that the writer is about to remove.
func (l *Lock[S]) recycle(v *View[S]) {
	var empty S
	v.Keys.Clear()
	v.overtaken.Store(false)
	v.State, l.spare = empty, v
}

// EnterCurrent returns the view of the current state, or nil if there is none yet. The caller holds no lock,
// and must pass a view to Leave.
func (l *Lock[S]) EnterCurrent() *View[S] {
	v := l.current.Load()
	if v == nil {
		return nil
	}
	// A writer withdraws the view before it counts the readers. So either it counts this reader, or the check fails.
	if v.readers.Add(1); l.current.Load() != v {
		l.Leave(v)
		return nil
	}
	return v
}

// Enter is like EnterCurrent, but creates the view from keys and state if necessary. The caller holds the
// shared lock.
func (l *Lock[S]) Enter(keys *keyspace.Space, state S) *View[S] {
	l.views.Lock()
	defer l.views.Unlock()
	if l.current.Load() == nil {
		l.current.Store(l.fill(keys, state))
	}
	return l.Join(l.current.Load())
}

// EnterOvertaken is like Enter for the holder of the exclusive lock, who may go on writing.
func (l *Lock[S]) EnterOvertaken(keys *keyspace.Space, state S) *View[S] {
	l.views.Lock()
	defer l.views.Unlock()
	v := l.fill(keys, state)
	v.Keys.Pin()
	v.overtaken.Store(true)
	l.pinned = append(l.pinned, v)
	return l.Join(v)
}

func (l *Lock[S]) fill(keys *keyspace.Space, state S) *View[S] {
	v := l.spare
	if l.spare = nil; v == nil {
		v = new(View[S])
		v.Keys.Lock = new(sync.Mutex)
	}
	v.Keys.Fill(keys)
	if v.State, v.size = state, keys.Bytes(); keys.Tier() != nil {
		v.size -= keys.ColdStats().Bytes // it is current, because the writer has published it
	}
	return v
}

// Join begins another read of a view that the caller is reading, and returns it.
func (l *Lock[S]) Join(v *View[S]) *View[S] {
	v.readers.Add(1)
	return v
}

// Leave ends a read of v, and reports whether a writer has overtaken it.
func (l *Lock[S]) Leave(v *View[S]) (overtaken bool) {
	overtaken = v.overtaken.Load()
	if v.readers.Add(-1) > 0 || v == l.current.Load() {
		return overtaken
	}
	l.views.Lock()
	locking, pinned := l.locking, v.overtaken.Load()
	l.views.Unlock()
	if locking {
		l.readerLeft.Signal()
	} else if pinned { // free the memory now, since no further entry may come
		l.RWMutex.Lock()
		l.views.Lock()
		l.unpin()
		l.views.Unlock()
		l.Unlock()
	}
	return overtaken
}
