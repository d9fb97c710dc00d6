package request

import (
	"sync"
	"time"
)

// A LargeCommandMemory limits the total memory used by large commands across all connections. When it is
// exhausted, new large commands are refused. Connections whose commands have been trickling in for
// a long time are evicted first, so that slow clients cannot hog the budget.
type LargeCommandMemory struct {
	now func() time.Time

	mu     sync.Mutex
	limit  int64                  // guarded by mu
	used   int64                  // guarded by mu
	usages map[*Reservation]usage // guarded by mu; non-empty reservations
}

// usage is the memory held by one Reservation.
type usage struct {
	bytes int64
	since time.Time     // when the command started to arrive; zero once it is complete
	spent time.Duration // how long the reservation had been evictable when it was pinned
}

// slowAfter is how long a command may take to arrive before its connection can be evicted.
const slowAfter = 10 * time.Second

// NewLargeCommandMemory returns a LargeCommandMemory of limit bytes that uses now as its clock.
func NewLargeCommandMemory(limit int64, now func() time.Time) *LargeCommandMemory {
	return &LargeCommandMemory{limit: limit, now: now, usages: map[*Reservation]usage{}}
}

// Used returns the total size of the reservations.
func (r *LargeCommandMemory) Used() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used
}

// SetLimit changes the limit. Reservations above it keep their memory, but cannot grow.
func (r *LargeCommandMemory) SetLimit(limit int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.limit = limit
}

// A Reservation is one connection's share of a LargeCommandMemory. It is not safe for concurrent use. A nil
// Reservation is unlimited.
type Reservation struct {
	budget    *LargeCommandMemory
	evict     func()
	evicted   bool // guarded by budget.mu
	oversized bool
}

// NewReservation returns an empty Reservation. On eviction, evict is called in a new goroutine and
// must close the connection. If evict is nil, the Reservation is never evicted.
func (r *LargeCommandMemory) NewReservation(evict func()) *Reservation {
	return &Reservation{budget: r, evict: evict}
}

// Resize sets the reservation to the given number of bytes. If they do not fit, it returns false
// and leaves the reservation unchanged.
func (p *Reservation) Resize(bytes int64) bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.usages[p]
	if bytes <= 0 {
		r.used -= u.bytes
		delete(r.usages, p)
		return true
	}
	for bytes > u.bytes && r.used-u.bytes+bytes > r.limit {
		// The limit follows the free memory, which slow clients reduce. An oversized command therefore evicts one of
		// them too, so that a retry can fit.
		if p.oversized = bytes > r.limit; !r.evictSlowestLocked(p) || p.oversized {
			return false
		}
	}
	if p.evicted {
		return false
	}
	if u.since.IsZero() {
		u.since = r.now()
	}
	r.used += bytes - u.bytes
	u.bytes = bytes
	r.usages[p] = u
	return true
}

// GrowIfSpare is like Resize, for memory that the caller can do without. It evicts no connection, and
// leaves three quarters of the budget to large commands.
func (p *Reservation) GrowIfSpare(bytes int64) bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.usages[p]
	if p.evicted || r.used-u.bytes+bytes > r.limit/4 {
		return false
	}
	r.used += bytes - u.bytes
	u.bytes = bytes
	r.usages[p] = u
	return true
}

// Oversized reports whether the Resize that has just failed asked for more than the whole limit.
func (p *Reservation) Oversized() bool { return p != nil && p.oversized }

// Pin marks the command as complete, which protects it from eviction because it may now be running.
// Pin returns false if the connection was already evicted; the command must not run in that case.
func (p *Reservation) Pin() bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	if u, ok := r.usages[p]; ok && !u.since.IsZero() {
		u.since, u.spent = time.Time{}, r.now().Sub(u.since)
		r.usages[p] = u
	}
	return !p.evicted
}

// Unpin undoes Pin. The time in between does not count towards eviction.
func (p *Reservation) Unpin() {
	if p == nil {
		return
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	if u, ok := r.usages[p]; ok && u.since.IsZero() {
		u.since = r.now().Add(-u.spent)
		r.usages[p] = u
	}
}

// evictSlowestLocked evicts the slowest reservation other than p. It returns false if no command
// has been arriving for slowAfter.
func (r *LargeCommandMemory) evictSlowestLocked(p *Reservation) bool {
	var slowest *Reservation
	var minRate float64
	now := r.now()
	for q, at := range r.usages {
		took := now.Sub(at.since)
		if q == p || q.evict == nil || at.since.IsZero() || took < slowAfter {
			continue
		}
		if rate := float64(at.bytes) / took.Seconds(); slowest == nil || rate < minRate {
			slowest, minRate = q, rate
		}
	}
	if slowest == nil {
		return false
	}
	r.used -= r.usages[slowest].bytes
	delete(r.usages, slowest)
	slowest.evicted = true
	go slowest.evict()
	return true
}
