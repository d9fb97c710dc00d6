package batch

import (
	"context"
	"sync"
	"time"
)

// Linger keeps clients together that wait for an answer before they send again. A log entry
// costs about the same however many clients share it. Without a Linger, the
// clients fall into two groups that take turns, and each waits for the other's entry.
// So after a shared one, the next waits until as many clients have come as were just
// answered, but not for long, and not at all if only one was answered. Clients that send at
// their own times gain nothing by that. Either they do not come back in time, or others keep
// coming while all should be waiting for their answer. Then it soon waits only now and then.
// One goroutine calls Await; any may call the other methods.
type Linger struct {
	// Only the goroutine that calls Await uses these:
	skip, misses int
	gathered     bool // the last Await waited, and as many came as it expected

	full chan struct{}

	mu       sync.Mutex
	answered int  // guarded by mu: clients that got the last answer
	missing  int  // guarded by mu: those of them that have not come yet
	came     int  // guarded by mu: clients that came since Await returned
	stray    int  // guarded by mu: those of them that came before the answer
	waits    bool // guarded by mu: Await waits for a value from full
}

const (
	most       = time.Millisecond // the longest wait
	mostTimes  = 8                // nor does it wait longer than this many times what the last answer took
	mostAgain  = 3                // how often it waits once more, if a quarter of the missing have come meanwhile
	missesMost = 8                // after this many waits in vain in a row, it waits every 256th time
)

// NewLinger returns an empty Linger.
func NewLinger() *Linger { return &Linger{full: make(chan struct{}, 1)} }

// Expect says that n clients are about to be answered. It comes before the answer, because the
// first of them may be back before the last has it.
func (g *Linger) Expect(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.answered, g.missing, g.stray = n, n, g.came
}

// Come says that n clients have come.
func (g *Linger) Come(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.missing, g.came = max(g.missing-n, 0), g.came+n
	if g.waits && g.missing == 0 {
		g.waits = false
		g.full <- struct{}{}
	}
}

// Await waits for the expected clients. Their answer took that long.
func (g *Linger) Await(ctx context.Context, took time.Duration) {
	g.mu.Lock()
	answered, missing := g.answered, g.missing
	vain := g.gathered && 4*g.stray > answered
	g.answered = 0
	g.waits = answered > 1 && g.skip == 0 && missing > 0 && !vain
	waits := g.waits
	g.mu.Unlock()
	if g.gathered && !vain {
		g.misses = 0
	}
	g.gathered = false
	switch {
	case answered < 2:
	case vain:
		g.miss()
	case g.skip > 0:
		g.skip--
	case !waits:
		g.misses = 0
	case g.wait(ctx, min(mostTimes*took, most), missing):
		g.gathered = true
	default:
		g.miss()
	}
	g.mu.Lock()
	g.came = 0
	g.mu.Unlock()
}

// miss notes a wait in vain.
func (g *Linger) miss() {
	g.misses = min(g.misses+1, missesMost)
	g.skip = 1<<g.misses - 1
}

// wait reports whether the missing clients have come.
func (g *Linger) wait(ctx context.Context, limit time.Duration, missing int) bool {
	t := time.NewTimer(limit)
	defer t.Stop()
	for again := mostAgain; ; again-- {
		select {
		case <-g.full:
			return true
		case <-t.C:
		case <-ctx.Done():
		}
		g.mu.Lock()
		came, left := !g.waits, g.missing
		g.waits = !came && again > 0 && left <= missing*3/4
		more := g.waits
		g.mu.Unlock()
		if came {
			<-g.full
		}
		if !more {
			return came
		}
		missing = left
		t.Reset(limit)
	}
}
