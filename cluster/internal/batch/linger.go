package batch

import (
	"context"
	"sync"
	"time"
)

// Linger briefly delays a batch so that closed-loop clients, which wait for a reply before sending
// again, stay in one batch. An entry costs about the same however many clients share it, but
// without lingering the clients split into two cohorts that wait for each other's entries.
//
// After a batch that served several clients, Await waits a bounded time for as many to return. That
// does not help open-loop clients, which either return too late or keep arriving while a batch is
// in flight, so Await backs off exponentially when it sees either.
//
// Only one goroutine may call Await. The other methods are safe for concurrent use.
type Linger struct {
	// Used only by Await.
	skip, misses int
	filled       bool // the last Await waited and all expected clients arrived

	full chan struct{}

	mu       sync.Mutex // guards the fields below
	answered int        // clients served by the last batch
	missing  int        // clients of the last batch that have not sent another request yet
	arrived  int        // arrivals since Await returned
	stray    int        // arrivals between Await and Expect
	waiting  bool       // Await is waiting on full
	hurried  bool       // the next Await must not wait
}

const (
	// One wait lasts lingerPerClient for each expected client, within these bounds. The clients cannot
	// return before this node has written their replies and read their next requests.
	minLinger, maxLinger = time.Millisecond, 4 * time.Millisecond
	lingerPerClient      = 60 * time.Microsecond

	maxLatencyFactor = 8 // a wait is also at most this multiple of the last batch's latency
	maxExtensions    = 3 // how often a wait may be extended; each extension requires that a quarter of the missing clients arrived
	maxMisses        = 8 // after this many consecutive unsuccessful waits, only every 256th batch waits
)

// NewLinger returns a new Linger.
func NewLinger() *Linger { return &Linger{full: make(chan struct{}, 1)} }

// Expect announces that n clients are about to get replies. Call it before replying, because the
// first client may send its next request before the last client has its reply.
func (l *Linger) Expect(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answered, l.missing, l.stray = n, n, l.arrived
}

// Arrive records the arrival of n clients.
func (l *Linger) Arrive(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missing, l.arrived = max(l.missing-n, 0), l.arrived+n
	if l.waiting && l.missing == 0 {
		l.waiting = false
		l.full <- struct{}{}
	}
}

// Hurry ends the wait in progress, or else skips the next.
func (l *Linger) Hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hurried = !l.waiting; l.waiting {
		l.waiting = false
		l.full <- struct{}{}
	}
}

// Await waits for the expected clients. took is the latency of their last batch.
func (l *Linger) Await(ctx context.Context, took time.Duration) {
	l.mu.Lock()
	if l.hurried {
		l.answered, l.hurried = 0, false
	}
	answered, missing := l.answered, l.missing
	openLoop := l.filled && 4*l.stray > answered
	l.answered = 0
	l.waiting = answered > 1 && l.skip == 0 && missing > 0 && !openLoop
	waits := l.waiting
	l.mu.Unlock()
	if l.filled && !openLoop {
		l.misses = 0
	}
	l.filled = false
	switch {
	case answered < 2:
	case openLoop:
		l.miss()
	case l.skip > 0:
		l.skip--
	case !waits:
		l.misses = 0
	case l.wait(ctx, lingerLimit(answered, took), missing):
		l.filled = true
	default:
		l.miss()
	}
	l.mu.Lock()
	l.arrived = 0
	l.mu.Unlock()
}

// lingerLimit returns how long to wait for clients whose last batch had the given latency.
func lingerLimit(clients int, took time.Duration) time.Duration {
	return min(max(time.Duration(clients)*lingerPerClient, minLinger), maxLinger, maxLatencyFactor*took)
}

// miss backs off after a wait that did not pay off.
func (l *Linger) miss() {
	l.misses = min(l.misses+1, maxMisses)
	l.skip = 1<<l.misses - 1
}

// wait reports whether the missing clients arrived in time.
func (l *Linger) wait(ctx context.Context, limit time.Duration, missing int) bool {
	t := time.NewTimer(limit)
	defer t.Stop()
	for extensions := maxExtensions; ; extensions-- {
		select {
		case <-l.full:
			return true
		case <-t.C:
		case <-ctx.Done():
		}
		l.mu.Lock()
		arrived, left := !l.waiting, l.missing
		l.waiting = !arrived && extensions > 0 && left <= missing*3/4
		more := l.waiting
		l.mu.Unlock()
		if arrived {
			<-l.full
		}
		if !more {
			return arrived
		}
		missing = left
		t.Reset(limit)
	}
}
