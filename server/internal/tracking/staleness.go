package tracking

import (
	"context"
	"time"
)

// A partitioned node misses changes without noticing. So while clients may have cached values, the
// node keeps confirming with read barriers that it is up to date. On slow links these checks
// overlap.
const (
	checkInterval = 250 * time.Millisecond
	// StaleTimeout is how long after the start of the last successful check client caches are
	// flushed. A successful check proves that this node has applied all writes acknowledged before
	// the check started.
	StaleTimeout = 900 * time.Millisecond

	// MaxStaleness bounds the time from a write's acknowledgment to its invalidation. The manual
	// guarantees this bound.
	MaxStaleness = StaleTimeout + 100*time.Millisecond // slack for a busy machine
)

// watchStaleness flushes all client caches whenever this node may have missed changes.
func (t *Table) watchStaleness(ctx context.Context) {
	tick, deadline := time.NewTicker(checkInterval), time.NewTimer(t.Timeout)
	defer tick.Stop()
	defer deadline.Stop()
	confirmed := time.Now() // writes acknowledged before this time are applied here
	checked := make(chan time.Time)
	for {
		select {
		case began := <-tick.C:
			if t.mayBeCached() {
				go t.check(ctx, began, checked)
				continue
			}
			confirmed = began
			deadline.Reset(t.Timeout)
		case began := <-checked:
			if began.After(confirmed) {
				confirmed = began
				deadline.Reset(time.Until(confirmed.Add(t.Timeout)))
			}
		case <-deadline.C:
			t.flushStale()
			deadline.Reset(checkInterval) // clients may cache new values meanwhile
		case <-ctx.Done():
			return
		}
	}
}

// check runs a read barrier and sends the pending invalidations. On success it sends its start
// time, began, to done.
func (t *Table) check(ctx context.Context, began time.Time, done chan<- time.Time) {
	limited, cancel := context.WithDeadline(ctx, began.Add(t.Timeout))
	defer cancel()
	if t.Barrier(limited) != nil {
		return
	}
	t.drainMu.Lock()
	t.drainLocked()
	t.drainMu.Unlock()
	t.mu.Lock()
	t.cached = t.cached || t.prefixes.Len() > 0 // a broadcast client may cache values read on other connections
	t.mu.Unlock()
	select {
	case done <- began:
	case <-ctx.Done():
	}
}

// flushStale flushes all client caches, unless they are known to be empty.
func (t *Table) flushStale() {
	t.drainMu.Lock()
	defer t.drainMu.Unlock()
	t.mu.Lock()
	defer t.unlock()
	if t.cached {
		t.invalidateAll(cause{})
	}
}

// mayBeCached reports whether any client may have a cached value.
func (t *Table) mayBeCached() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cached || t.prefixes.Len() > 0
}
