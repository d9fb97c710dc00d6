// Package ticker coalesces the wake-ups of periodic tasks. Waking an idle process costs more than
// most such tasks do, and independent timers would each wake it separately.
package ticker

import (
	"context"
	"sync"
	"time"
)

// MinPeriod is the shortest period. All periods are power-of-two multiples of it, so every tick of
// a long period coincides with a tick of each shorter period.
const MinPeriod = 60 * time.Millisecond

// Ticker drives all periods from one timer. It has no goroutine, and the timer runs only while a
// tick is pending, so it need not be stopped.
//
// A nil *Ticker is the process-wide ticker. In a testing/synctest bubble, only a Ticker created
// inside the bubble coalesces ticks.
type Ticker struct {
	epoch time.Time // the first tick of every period

	mu    sync.Mutex
	next  map[time.Duration]chan struct{} // pending ticks by time since epoch; guarded by mu
	timer *time.Timer                     // nil until the first call to Next; guarded by mu
	due   time.Duration                   // the tick that timer is set for, or 0; guarded by mu
}

// processTicker is the process-wide ticker.
var processTicker = NewTicker()

// NewTicker returns a Ticker whose periods all start now.
func NewTicker() *Ticker {
	return &Ticker{epoch: time.Now(), next: make(map[time.Duration]chan struct{})}
}

// Period rounds d down to a supported period, but not below MinPeriod.
func Period(d time.Duration) time.Duration {
	p := MinPeriod
	for p <= d/2 {
		p *= 2
	}
	return p
}

// Next calls Next on the process-wide ticker.
func Next(d time.Duration) <-chan struct{} { return processTicker.Next(d) }

// Await calls Await on the process-wide ticker.
func Await(ctx context.Context, d time.Duration) { processTicker.Await(ctx, d) }

// Next returns a channel that is closed at the next tick of Period(d). The tick may be imminent, so
// use Next for polling and not as a delay.
func (t *Ticker) Next(d time.Duration) <-chan struct{} {
	if t == nil {
		t = processTicker
	}
	p := Period(d)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.epoch)
	if now < 0 {
		// Only simulated time precedes the epoch. Arming the timer with it would stop all ticks.
		c := make(chan struct{})
		time.AfterFunc(p, func() { close(c) })
		return c
	}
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
	t.armLocked(at, now)
	return c
}

// Await blocks until the next tick of Period(d) or until ctx is done.
func (t *Ticker) Await(ctx context.Context, d time.Duration) {
	select {
	case <-t.Next(d):
	case <-ctx.Done():
	}
}

// armLocked arms the timer for the given tick unless an earlier tick is pending.
func (t *Ticker) armLocked(at, now time.Duration) {
	if t.due == 0 || at < t.due {
		t.due = at
		t.timer.Reset(at - now)
	}
}

// fire closes the channels of all due ticks.
func (t *Ticker) fire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = 0
	now := time.Since(t.epoch)
	for at, c := range t.next {
		if at > now {
			t.armLocked(at, now)
			continue
		}
		close(c)
		delete(t.next, at)
	}
}
