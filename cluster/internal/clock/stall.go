package clock

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// StallDetector detects that the process was paused, for example by VM migration, suspension or CPU
// starvation. After a stall every timer fires late.
type StallDetector struct {
	clock     func() time.Duration // monotonic
	threshold time.Duration        // a check later than this indicates a stall

	mu           sync.Mutex    // guards the fields below
	interval     time.Duration // Watch's current check interval; 0 disables detection
	last         time.Duration // time of the last check
	lastStallEnd time.Duration // when the last stall ended
	lastLate     time.Duration // when a check was last late by half the threshold
	stalled      time.Duration // total duration of all stalls
}

// NewStallDetector returns a StallDetector that reads a monotonic clock and treats a check that is
// more than threshold late as a stall.
func NewStallDetector(clock func() time.Duration, threshold time.Duration) *StallDetector {
	return &StallDetector{clock: clock, threshold: threshold, lastStallEnd: -time.Hour, lastLate: -time.Hour}
}

// Watch calls Check periodically until ctx is done. It calls period before each wait.
func (d *StallDetector) Watch(ctx context.Context, t *ticker.Ticker, period func() time.Duration) {
	defer d.setInterval(0)
	for ctx.Err() == nil {
		interval := ticker.Period(period())
		d.setInterval(interval)
		t.Await(ctx, interval)
	}
}

// setInterval checks for a stall under the old interval, then sets the new one.
func (d *StallDetector) setInterval(interval time.Duration) {
	d.Check()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.interval = interval
}

// Check returns the elapsed time excluding stalls, and the time since the last stall. The first
// call after a stall detects it.
func (d *StallDetector) Check() (now, since time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now = d.clock()
	gap := now - d.last
	if d.interval > 0 && gap > d.interval+d.threshold/2 {
		d.lastLate = now
	}
	if d.interval > 0 && gap > d.interval+d.threshold {
		d.lastStallEnd = now
		d.stalled += gap
	}
	d.last = now
	return now - d.stalled, now - d.lastStallEnd
}

// Steady reports whether the last ten minutes were free of stalls and near-stalls.
func (d *StallDetector) Steady() bool {
	const window = 10 * time.Minute
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last-d.lastLate > window
}

// Awake returns the elapsed time excluding stalls.
func (d *StallDetector) Awake() time.Duration {
	now, _ := d.Check()
	return now
}
