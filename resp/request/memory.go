package request

import (
	"context"
	"sync"
	"time"
)

// A LargeCommandMemory limits the total memory used by large commands across all connections. When it is
// exhausted, further large commands wait (wait.go). A connection whose command has been trickling in for
// a long time is evicted if another command cannot fit otherwise, so that slow clients cannot hog the budget.
type LargeCommandMemory struct {
	now func() time.Time // the clock that measures how long a command has been arriving
	// relayed is a second budget of the same size, for relayed commands; see Reservation.Relay. Its own relayed is nil.
	relayed *LargeCommandMemory

	mu        sync.Mutex // guards the fields below
	limit     int64
	used      int64
	released  int64                  // total of all releases
	usages    map[*Reservation]usage // non-empty reservations
	waiters   []*waiter              // in arrival order
	reviewDue bool                   // a timer is about to call reviewLocked
	changedAt time.Time              // when a reservation last changed its size
	peak      int64                  // see recentPeak
	peakAt    time.Time
	high      int64 // see updateHighLocked
	highAt    time.Time
	ceiling   int64 // see refuseLocked
	ceilingAt time.Time
}

// usage is the memory held by one Reservation.
type usage struct {
	client context.Context // see Await; nil if only Resize was called
	bytes  int64
	since  time.Time     // when the command started to arrive; zero once it is complete
	spent  time.Duration // how long the reservation had been evictable when it was pinned
}

// slowAfter is how long a command may take to arrive before its connection can be evicted.
const slowAfter = 10 * time.Second

// NewLargeCommandMemory returns a LargeCommandMemory of limit bytes that uses now as its clock.
func NewLargeCommandMemory(limit int64, now func() time.Time) *LargeCommandMemory {
	relayed := &LargeCommandMemory{limit: limit, now: now, usages: map[*Reservation]usage{}}
	return &LargeCommandMemory{limit: limit, now: now, usages: map[*Reservation]usage{}, relayed: relayed}
}

// Used returns the total size of the reservations.
func (r *LargeCommandMemory) Used() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used
}

// Waiting returns the number of reservations that wait for memory.
func (r *LargeCommandMemory) Waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.waiters)
}

// Released returns the total of the bytes that reservations have given up so far.
func (r *LargeCommandMemory) Released() (total int64) {
	if r.relayed != nil {
		total = r.relayed.Released()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return total + r.released
}

// SetLimit changes the limit. Reservations above it keep their memory, but cannot grow.
func (r *LargeCommandMemory) SetLimit(limit int64) {
	if r.relayed != nil {
		r.relayed.SetLimit(limit)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit = limit; limit >= r.high {
		r.high, r.highAt = limit, time.Now()
	}
	r.updateHighLocked(time.Now())
	r.reviewLocked()
}

// A Reservation is one connection's share of a LargeCommandMemory. It is not safe for concurrent use. A nil
// Reservation is unlimited.
type Reservation struct {
	budget    *LargeCommandMemory
	evict     func()
	evicted   bool // guarded by budget.mu
	oversized bool // guarded by budget.mu during Await
}

// NewReservation returns an empty Reservation. On eviction, evict is called in a new goroutine and
// must close the connection. If evict is nil, the Reservation is never evicted.
func (r *LargeCommandMemory) NewReservation(evict func()) *Reservation {
	return &Reservation{budget: r, evict: evict}
}

// Relay moves an empty Reservation to the budget for commands that a router relays. The original client's connection
// holds memory until its command has run, at this node or at another. With a single budget, the relayed copy could wait
// for that very memory, and deadlock.
func (p *Reservation) Relay() {
	if p != nil && p.budget.relayed != nil {
		p.budget = p.budget.relayed
	}
}

// Resize sets the reservation to the given number of bytes. If they do not fit at once, it returns false
// and leaves the reservation unchanged.
func (p *Reservation) Resize(bytes int64) bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.usages[p]
	if bytes > u.bytes && r.used-u.bytes+bytes > r.limit {
		p.oversized = bytes > r.limit
		return false
	}
	return r.resizeLocked(p, u.client, bytes)
}

// GrowIfFree is like Await, but never waits, evicts or queues behind waiters.
func (p *Reservation) GrowIfFree(client context.Context, bytes, final int64) bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used-r.usages[p].bytes+max(bytes, final) <= r.limit && r.resizeLocked(p, client, bytes)
}

// GrowIfSpare is like Await, for memory that the caller can do without. It never waits or evicts, and
// leaves three quarters of the budget to large commands.
func (p *Reservation) GrowIfSpare(client context.Context, bytes int64) bool {
	if p == nil {
		return true
	}
	r := p.budget
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.usages[p]
	if p.evicted || len(r.waiters) > 0 || r.used-u.bytes+bytes > r.limit/4 {
		return false
	}
	r.used += bytes - u.bytes
	u.client, u.bytes = client, bytes
	r.usages[p] = u
	return true
}

// Oversized reports whether the Await or Resize that has just failed asked for more than the whole limit.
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

// resizeLocked is like setLocked, and passes released memory on to the waiters.
func (r *LargeCommandMemory) resizeLocked(p *Reservation, client context.Context, bytes int64) bool {
	used := r.used
	ok := r.setLocked(p, client, bytes)
	if r.used < used {
		r.reviewLocked()
	}
	return ok
}

// setLocked sets the size of a reservation without checking the limit, and unpins the reservation. It returns false if
// an evicted client asks for memory.
func (r *LargeCommandMemory) setLocked(p *Reservation, client context.Context, bytes int64) bool {
	if bytes = max(bytes, 0); p.evicted {
		return bytes == 0
	}
	u := r.usages[p]
	if bytes != u.bytes {
		r.changedAt = time.Now()
	}
	if bytes < u.bytes {
		r.released += u.bytes - bytes
		if r.used >= r.recentPeak(r.changedAt) {
			r.peak, r.peakAt = r.used, r.changedAt
		}
	}
	if r.used += bytes - u.bytes; bytes == 0 {
		delete(r.usages, p)
		return true
	}
	if u.since.IsZero() {
		u.since = r.now()
	}
	u.client, u.bytes = client, bytes
	r.usages[p] = u
	return true
}
