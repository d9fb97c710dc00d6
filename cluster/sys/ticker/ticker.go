// Package ticker lets periodic work share its wake-ups. Waking an idle process costs more than most
// of that work, and each separate timer would wake it once. The package does not know what the
// work is.
package ticker

import (
	"context"
	"sync"
	"time"
)

// Shortest is the shortest period. Each other period is twice as long as the one before, so a beat
// of a long period is also a beat of all shorter periods.
const Shortest = 60 * time.Millisecond

// Ticker serves the beats of all periods with one timer. It has no goroutine and its timer runs
// only while a beat is pending, so it need not be stopped.
//
// A nil *Ticker is the process-wide ticker. That ticker runs on real time: code in a
// testing/synctest bubble needs a Ticker that was created in the bubble.
type Ticker struct {
	epoch time.Time // the first beat of all periods

	mu    sync.Mutex
	next  map[time.Duration]chan struct{} // guarded by mu; by the time of the beat, counted from epoch
	timer *time.Timer                     // guarded by mu; nil before the first call of Next
	due   time.Duration                   // guarded by mu; the beat that timer is set for; 0 if none
}

// process is the ticker that a nil *Ticker stands for.
var process = NewTicker()

// NewTicker returns a Ticker whose periods all start now.
func NewTicker() *Ticker {
	return &Ticker{epoch: time.Now(), next: make(map[time.Duration]chan struct{})}
}

// Period returns the longest period that is not longer than d, or Shortest.
func Period(d time.Duration) time.Duration {
	p := Shortest
	for p <= d/2 {
		p *= 2
	}
	return p
}

// Next calls Next on the process-wide ticker.
func Next(d time.Duration) <-chan struct{} { return process.Next(d) }

// Await calls Await on the process-wide ticker.
func Await(ctx context.Context, d time.Duration) { process.Await(ctx, d) }

// Next returns a channel that the next beat of Period(d) closes. That may be very soon, so it suits
// only a loop that must poll at least that often.
func (t *Ticker) Next(d time.Duration) <-chan struct{} {
	if t == nil {
		t = process
	}
	p := Period(d)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.epoch)
	at := now.Truncate(p) + p
	c := t.next[at]
	if c != nil {
		return c
	}
	if t.timer == nil {
		t.timer = time.AfterFunc(time.Hour, t.fire)
	}
	c = make(chan struct{})
	t.next[at] = c
	t.setLocked(at, now)
	return c
}

// Await waits for the next beat of Period(d), or until ctx ends.
func (t *Ticker) Await(ctx context.Context, d time.Duration) {
	select {
	case <-t.Next(d):
	case <-ctx.Done():
	}
}

// setLocked sets the timer for a beat, unless it is set for an earlier beat.
func (t *Ticker) setLocked(at, now time.Duration) {
	if t.due == 0 || at < t.due {
		t.due = at
		t.timer.Reset(at - now)
	}
}

// fire closes the channels of the beats that are due.
func (t *Ticker) fire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = 0
	now := time.Since(t.epoch)
	for at, c := range t.next {
		if at > now {
			t.setLocked(at, now)
			continue
		}
		close(c)
		delete(t.next, at)
	}
}
