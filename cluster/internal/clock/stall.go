package clock

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// StallDetector tells whether this process stood still. That happens when its machine is moved,
// saved or starved; afterwards every timer is late.
type StallDetector struct {
	clock func() time.Duration // monotonic
	still time.Duration        // a look that is later by more than this shows a standstill

	mu    sync.Mutex
	every time.Duration // guarded by mu; the longest pause of Watch; 0 if it does not run, and a gap means nothing
	last  time.Duration // guarded by mu; the time of the last look
	woke  time.Duration // guarded by mu; when the last standstill ended
	late  time.Duration // guarded by mu; when a look last was half as late as after a standstill
	lost  time.Duration // guarded by mu; the total length of all standstills
}

// NewStallDetector returns a StallDetector that uses a monotonic clock. If a look is late by more than still,
// the process stood still.
func NewStallDetector(clock func() time.Duration, still time.Duration) *StallDetector {
	return &StallDetector{clock: clock, still: still, woke: -time.Hour, late: -time.Hour}
}

// Watch calls Look at each of the ticker's beats, until ctx ends. It asks for the period each time.
func (p *StallDetector) Watch(ctx context.Context, t *ticker.Ticker, period func() time.Duration) {
	defer p.expect(0)
	for ctx.Err() == nil {
		every := ticker.Period(period())
		p.expect(every)
		t.Await(ctx, every)
	}
}

// expect looks, and says when the next look comes at the latest.
func (p *StallDetector) expect(every time.Duration) {
	p.Look()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.every = every
}

// Look returns the time without standstills, and how long the process has been running
// since the last one. The first call after a standstill notices it.
func (p *StallDetector) Look() (now, since time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now = p.clock()
	gap := now - p.last
	if p.every > 0 && gap > p.every+p.still/2 {
		p.late = now
	}
	if p.every > 0 && gap > p.every+p.still {
		p.woke = now
		p.lost += gap
	}
	p.last = now
	return now - p.lost, now - p.woke
}

// Steady reports whether nothing has come near a standstill for some minutes.
func (p *StallDetector) Steady() bool {
	const memory = 10 * time.Minute
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last-p.late > memory
}

// Awake is a clock that stands still when this process does.
func (p *StallDetector) Awake() time.Duration {
	now, _ := p.Look()
	return now
}
