// Package beat lets all that a process does regularly share its wake-ups. Waking an idle
// process costs more than most of that work, and each timer of its own would wake it once.
// The package does not know what the work is.
package beat

import (
	"context"
	"sync"
	"time"
)

// Shortest is the shortest period. Each other one is twice as long as the one before. So a beat
// of a long period is also a beat of all shorter ones.
const Shortest = 60 * time.Millisecond

// epoch is the first beat of all periods.
var epoch = time.Now()

var beats struct {
	mu    sync.Mutex
	next  map[time.Duration]chan struct{} // guarded by mu; by the time of the beat, counted from epoch
	timer *time.Timer                     // guarded by mu
	due   time.Duration                   // guarded by mu; the beat that timer is set for; 0 if none
}

// Period returns the longest period that is not longer than d, or Shortest.
func Period(d time.Duration) time.Duration {
	p := Shortest
	for p <= d/2 {
		p *= 2
	}
	return p
}

// Next returns a channel that the next beat of Period(d) closes. That may be very soon, so it is
// of use only to a loop that must look at least that often.
func Next(d time.Duration) <-chan struct{} {
	p := Period(d)
	beats.mu.Lock()
	defer beats.mu.Unlock()
	now := time.Since(epoch)
	at := now.Truncate(p) + p
	c := beats.next[at]
	if c != nil {
		return c
	}
	if beats.next == nil {
		beats.next = make(map[time.Duration]chan struct{})
		beats.timer = time.AfterFunc(time.Hour, strike)
	}
	c = make(chan struct{})
	beats.next[at] = c
	setLocked(at, now)
	return c
}

// Await waits for the next beat of Period(d), or until ctx ends.
func Await(ctx context.Context, d time.Duration) {
	select {
	case <-Next(d):
	case <-ctx.Done():
	}
}

// setLocked sets the timer for a beat, unless it is set for an earlier one.
func setLocked(at, now time.Duration) {
	if beats.due == 0 || at < beats.due {
		beats.due = at
		beats.timer.Reset(at - now)
	}
}

// strike ends the waits that are due.
func strike() {
	beats.mu.Lock()
	defer beats.mu.Unlock()
	beats.due = 0
	now := time.Since(epoch)
	for at, c := range beats.next {
		if at > now {
			setLocked(at, now)
			continue
		}
		close(c)
		delete(beats.next, at)
	}
}
