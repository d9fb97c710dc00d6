// Package throttle slows down background writers to leave CPU and disk bandwidth for clients.
//
// Such a writer reads a snapshot, which costs memory for as long as it is open. When the process is
// short of memory, all its writers can therefore be hurried or abandoned.
package throttle

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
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

// ErrAbandoned is returned by a Writer that was abandoned.
var ErrAbandoned = errors.New("abandoned, because this node is short of memory")

// Process-wide state. The counters count calls to AbandonAll and AbandonOptional.
var (
	hurried                         atomic.Bool
	abandonedAll, abandonedOptional atomic.Uint64
)

// Hurry suspends or resumes the throttling of all Writers.
func Hurry(on bool) { hurried.Store(on) }

// AbandonAll makes all existing Writers fail.
func AbandonAll() {
	abandonedAll.Add(1)
	AbandonOptional()
}

// AbandonOptional makes the existing Writers from NewOptionalWriter fail.
func AbandonOptional() { abandonedOptional.Add(1) }

// Writer throttles a large background write by sleeping after each burst of work. The burst
// includes the time spent producing the data, so the sleeps get longer on a busy machine.
type Writer struct {
	ctx   context.Context
	w     io.Writer
	now   func() time.Time
	sleep func(context.Context, time.Duration) bool
	// urgency returns the fraction of each sleep to skip. It may be nil.
	urgency func() float64

	burstStart time.Time // start of the current burst
	abandoned  func() bool
}

// NewWriter returns a Writer that writes to w until ctx is done. urgency, if not nil, returns the
// fraction of each sleep to skip, from 0 to 1.
func NewWriter(ctx context.Context, w io.Writer, urgency func() float64) *Writer {
	return &Writer{
		ctx: ctx, w: w, now: time.Now, sleep: sleep.For, urgency: urgency,
		burstStart: time.Now(), abandoned: changes(&abandonedAll),
	}
}

// NewOptionalWriter is like NewWriter, for work that the node itself does not depend on.
func NewOptionalWriter(ctx context.Context, w io.Writer, urgency func() float64) *Writer {
	p := NewWriter(ctx, w, urgency)
	p.abandoned = changes(&abandonedOptional)
	return p
}

// changes returns a function that reports whether n has changed.
func changes(n *atomic.Uint64) func() bool {
	first := n.Load()
	return func() bool { return n.Load() != first }
}

// Write writes b and sleeps if the current burst is over.
func (p *Writer) Write(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	if p.abandoned() {
		return 0, ErrAbandoned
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
	if hurried.Load() {
		return 0
	}
	share := float64(sleepFactor)
	if p.urgency != nil {
		share *= 1 - min(1, max(0, p.urgency()))
	}
	return min(maxSleep, time.Duration(share*float64(worked)))
}
