// Package throttle slows down background writers to leave CPU and disk bandwidth for clients.
package throttle

import (
	"context"
	"io"
	"time"
)

const (
	// sleepFactor is the ratio of sleep time to work time, giving a 20% duty cycle.
	sleepFactor = 4
	// minBurst is the minimum work time between sleeps. A sleep takes at least a millisecond, so
	// shorter bursts would lower the duty cycle too far.
	minBurst = 250 * time.Microsecond
	// maxSleep caps each sleep, so that a disk stall is not followed by an even longer sleep.
	maxSleep = 100 * time.Millisecond
)

// Writer throttles a large background write by sleeping after each burst of work. The burst
// includes the time spent producing the data, so the sleeps get longer on a busy machine.
type Writer struct {
	ctx   context.Context
	w     io.Writer
	now   func() time.Time
	sleep func(context.Context, time.Duration)
	// urgency returns the fraction of each sleep to skip. It may be nil.
	urgency func() float64

	burstStart time.Time // start of the current burst
}

// NewWriter returns a Writer that writes to w until ctx is done. urgency, if not nil, returns the
// fraction of each sleep to skip, from 0 to 1.
func NewWriter(ctx context.Context, w io.Writer, urgency func() float64) *Writer {
	return &Writer{ctx: ctx, w: w, now: time.Now, sleep: sleep, urgency: urgency, burstStart: time.Now()}
}

// Write writes b and sleeps if the current burst is over.
func (p *Writer) Write(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.w.Write(b)
	if worked := p.now().Sub(p.burstStart); worked >= minBurst {
		if d := p.sleepTime(worked); d > 0 {
			p.sleep(p.ctx, d)
		}
		p.burstStart = p.now()
	}
	return n, err
}

// sleepTime returns how long to sleep after a burst of the given length.
func (p *Writer) sleepTime(worked time.Duration) time.Duration {
	share := float64(sleepFactor)
	if p.urgency != nil {
		share *= 1 - min(1, max(0, p.urgency()))
	}
	return min(maxSleep, time.Duration(share*float64(worked)))
}

// sleep sleeps for d or until ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
