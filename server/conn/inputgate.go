package conn

import (
	"context"
	"time"
)

const (
	// maxTurn is how long a slow or stalled sender holds up the next client.
	maxTurn = 50 * time.Millisecond
	// maxDrainWait is how long the next client waits for the log to free memory.
	maxDrainWait = time.Second
)

// An InputGate slows senders before their input exceeds a BufferMemory. Above a third of the limit, clients
// take turns to enlarge their input buffers, so that incomplete commands do not take all the memory.
// Above two thirds, each turn also waits for the commands in the log. It is safe for concurrent use.
type InputGate struct {
	budget   *BufferMemory
	draining func() bool
	turn     chan struct{} // holds a value during a turn
}

// NewInputGate returns a gate for budget. draining reports whether any large buffer awaits the log.
func NewInputGate(budget *BufferMemory, draining func() bool) *InputGate {
	return &InputGate{budget: budget, draining: draining, turn: make(chan struct{}, 1)}
}

// enter waits until the caller may enlarge its buffer, or ctx is done. If leave is not nil, the caller
// has the turn, and calls leave when its command is complete.
func (g *InputGate) enter(ctx context.Context) (leave func()) {
	if !g.aboveThirds(1) {
		return nil
	}
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	for start := time.Now(); g.aboveThirds(2) && g.draining() && ctx.Err() == nil && time.Since(start) < maxDrainWait; {
		time.Sleep(budgetPeriod)
	}
	if !g.aboveThirds(1) {
		<-g.turn
		return nil
	}
	expiry := time.AfterFunc(maxTurn, func() { <-g.turn })
	return func() {
		if expiry.Stop() {
			<-g.turn
		}
	}
}

func (g *InputGate) aboveThirds(n int64) bool {
	limit := g.budget.limit.Load()
	return limit != 0 && g.budget.Used()-g.budget.exempt.Load() > limit/3*n
}
