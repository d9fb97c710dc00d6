package request

import (
	"context"
	"slices"
	"time"
)

// This file decides which reservation grows next when a LargeCommandMemory is short.
//
// Commands hold memory while they wait for more, so they could deadlock. A command's reservation therefore grows only
// if the whole size that its headers have declared would fit. That rule is not enough for transactions and commands
// with many arguments, whose size is not known in advance. So if every client that could free memory is waiting, the
// client that holds the most may exceed the limit until its command is done.

const (
	// settleTime is how long the limit may take to rise after memory was released. The limit lags because it is derived
	// from measurements of the heap.
	settleTime = 2 * time.Second
	// ceilingTime is how long the ceiling that refuseLocked records stays valid. During that time, larger requests are
	// refused without waiting.
	ceilingTime = 5 * time.Second
	// stallTimeout is how long a command waits while no reservation changes its size. It is also how long the first
	// command in the queue waits for the limit to rise to its size.
	stallTimeout = 30 * time.Second
	// reviewInterval is how often the waiters are checked for timeouts and for clients that have become slow.
	reviewInterval = 250 * time.Millisecond
)

// A waiter is a call of Await. Its fields are guarded by LargeCommandMemory.mu.
type waiter struct {
	p            *Reservation
	client       context.Context
	bytes, final int64
	since        time.Time
	began        time.Time // the start of the wait, like since, but on the LargeCommandMemory.now clock
	firstSince   time.Time // when it became the first in the queue, or zero
	granted      chan bool // receives the result
}

// Await sets the reservation to the given number of bytes, and waits if they do not fit yet. final is the size that the
// reservation is known to reach. Await returns false and leaves the reservation unchanged if the node lacks the memory,
// if the client was evicted, or when client is done.
//
// client also identifies the owner, so all reservations of a client must use the same context.
func (p *Reservation) Await(client context.Context, bytes, final int64) bool {
	if p == nil || bytes <= 0 {
		return p.Resize(bytes)
	}
	r, final := p.budget, max(bytes, final)
	r.mu.Lock()
	held := r.usages[p].bytes
	if p.evicted || bytes <= held || r.used-held+final <= r.limit && (held > 0 || len(r.waiters) == 0) {
		defer r.mu.Unlock()
		return r.resizeLocked(p, client, bytes)
	}
	w := &waiter{p: p, client: client, bytes: bytes, final: final, since: time.Now(), began: r.now(), granted: make(chan bool, 1)}
	r.waiters = append(r.waiters, w)
	r.reviewLocked()
	r.mu.Unlock()

	stop := context.AfterFunc(client, func() { r.cancel(w) })
	defer stop()
	return <-w.granted
}

// cancel ends a wait, unless it has ended already.
func (r *LargeCommandMemory) cancel(w *waiter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.waiters, w) {
		r.answerLocked(w, false)
		r.reviewLocked()
	}
}

// answerLocked ends a wait. The time spent waiting does not count towards the client's eviction. If grant is set, the
// reservation grows even beyond the limit.
func (r *LargeCommandMemory) answerLocked(w *waiter, grant bool) {
	waited := r.now().Sub(w.began)
	for p, u := range r.usages {
		if u.client == w.client && !u.since.IsZero() {
			u.since = u.since.Add(waited)
			r.usages[p] = u
		}
	}
	r.waiters = slices.DeleteFunc(r.waiters, func(other *waiter) bool { return other == w })
	w.granted <- grant && r.setLocked(w.p, w.client, w.bytes)
}

// reviewLocked answers the waiters that need not wait any longer. It must be called when memory may have become available.
func (r *LargeCommandMemory) reviewLocked() {
	for len(r.waiters) > 0 && r.stepLocked() {
	}
	if len(r.waiters) > 0 && !r.reviewDue {
		r.reviewDue = true
		time.AfterFunc(reviewInterval, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.reviewDue = false
			r.reviewLocked()
		})
	}
}

// holders summarizes who has the memory.
type holders struct {
	byClient  map[context.Context]int64
	active    bool         // a client that is neither waiting nor slow holds memory, and will release it
	slowBytes int64        // held by slow clients
	slowest   *Reservation // nil if no client is slow
}

func (r *LargeCommandMemory) holdersLocked() holders {
	waiting := make(map[context.Context]bool, len(r.waiters))
	for _, w := range r.waiters {
		waiting[w.client] = true
	}
	h, now := holders{byClient: make(map[context.Context]int64, len(r.usages))}, r.now()
	var minRate float64
	for p, u := range r.usages {
		h.byClient[u.client] += u.bytes
		switch took := now.Sub(u.since); {
		case waiting[u.client]:
		case p.evict == nil || u.since.IsZero() || took < slowAfter:
			h.active = true
		default:
			h.slowBytes += u.bytes
			if rate := float64(u.bytes) / took.Seconds(); h.slowest == nil || rate < minRate {
				h.slowest, minRate = p, rate
			}
		}
	}
	return h
}

// needLocked returns the bytes that the client of w will hold once its command is complete.
func (r *LargeCommandMemory) needLocked(w *waiter, h *holders) int64 {
	return h.byClient[w.client] - r.usages[w.p].bytes + w.final
}

// stepLocked answers one waiter or evicts one client, and reports whether it did. Clients that hold no memory are
// served in order of arrival. A client that already holds memory may skip the queue, because it must finish to
// release that memory.
func (r *LargeCommandMemory) stepLocked() bool {
	h, now := r.holdersLocked(), time.Now()
	if first := r.waiters[0]; first.firstSince.IsZero() {
		first.firstSince = now
	}
	stalled, recent := now.Sub(r.changedAt) > stallTimeout, max(r.used, r.recentPeak(now))
	r.updateHighLocked(now)
	for i, w := range r.waiters {
		own, need := h.byClient[w.client], r.needLocked(w, &h)
		switch {
		case r.used-own+need <= r.limit && (i == 0 || own > 0):
			r.answerLocked(w, true)
		case need > max(r.high, r.limit+recent-own), // more than the limit can be once the others have finished
			need > max(r.ceiling, r.limitFor(own)) && now.Sub(r.ceilingAt) < ceilingTime,
			need > r.limit && i == 0 && now.Sub(w.firstSince) > stallTimeout,
			stalled && now.Sub(w.since) > stallTimeout:
			r.refuseLocked(w, &h)
		default:
			continue
		}
		return true
	}
	settled := r.recentPeak(now) == 0
	if need := r.needLocked(r.waiters[0], &h); h.slowest != nil && h.slowBytes+need > r.limit && (need <= r.limit || settled) {
		r.setLocked(h.slowest, nil, 0)
		h.slowest.evicted = true
		go h.slowest.evict()
		return true
	}
	return !h.active && r.breakDeadlockLocked(&h, settled)
}

// breakDeadlockLocked lets the waiter that holds the most memory exceed the limit, choosing among those that would fit
// if they were alone. If there is none and the limit has settled, it refuses the latest waiter that holds memory.
func (r *LargeCommandMemory) breakDeadlockLocked(h *holders, settled bool) bool {
	var largest, last *waiter
	for _, w := range r.waiters {
		own := h.byClient[w.client]
		if own == 0 {
			continue
		}
		if last = w; r.needLocked(w, h) <= r.limitFor(own) && (largest == nil || own > h.byClient[largest.client]) {
			largest = w
		}
	}
	switch {
	case largest != nil:
		r.answerLocked(largest, true)
	case last != nil && settled:
		r.refuseLocked(last, h)
	default:
		return false
	}
	return true
}

// limitFor estimates what the limit would be if a client that holds own bytes released them. The limit is a quarter of
// the free memory, so holding those bytes has lowered the limit by own/4.
func (r *LargeCommandMemory) limitFor(own int64) int64 {
	return max(r.limit, min(r.limit+own/4, r.high))
}

// refuseLocked ends a wait for lack of memory. If the limit has settled and is too low for w, refuseLocked records in
// r.ceiling how high the limit can rise at most. Later requests above the ceiling are refused at once. Otherwise each
// would wait for settleTime, because every refusal releases memory, after which the limit has to settle again.
func (r *LargeCommandMemory) refuseLocked(w *waiter, h *holders) {
	now, own := time.Now(), h.byClient[w.client]
	w.p.oversized = r.needLocked(w, h) > r.limit
	if w.p.oversized && r.recentPeak(now) == 0 && now.Sub(w.since) > settleTime/2 {
		r.ceiling, r.ceilingAt = r.limitFor(own)+r.used-own, now
	}
	r.answerLocked(w, false)
}

// updateHighLocked resets r.high, the highest recent limit, once the budget has been unused for settleTime. stepLocked
// compares a waiter's need with r.high before refusing it, because during a burst the current limit drops by more than
// the reserved bytes explain.
func (r *LargeCommandMemory) updateHighLocked(now time.Time) {
	if r.used == 0 && r.recentPeak(now) == 0 && now.Sub(r.highAt) > settleTime {
		r.high, r.highAt = r.limit, now
	}
}

// recentPeak returns the peak of r.used just before a release within the last settleTime, or 0 if there is none.
func (r *LargeCommandMemory) recentPeak(now time.Time) int64 {
	if now.Sub(r.peakAt) > settleTime {
		return 0
	}
	return r.peak
}
