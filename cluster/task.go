package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// To keep an idle node from waking the CPU, all loops share one ticker and poll quickly only while
// they have work. See "Idle nodes" in cluster/DESIGN.md.
const (
	// idleInterval is the polling interval of a loop with no pending work.
	idleInterval = 4 * ticker.Shortest
	// quiescentInterval is the interval of checks that cost system calls or RPCs while the log is
	// not growing.
	quiescentInterval = 4 * idleInterval
)

// taskGroup runs a node's background goroutines and collects its first fatal error.
type taskGroup struct {
	ctx    context.Context // canceled at shutdown
	cancel context.CancelFunc
	ticker *ticker.Ticker // schedules all periodic work

	wg    sync.WaitGroup
	fatal chan error
}

// newTaskGroup returns an empty group. A nil t means the process-wide ticker.
func newTaskGroup(t *ticker.Ticker) *taskGroup {
	ctx, cancel := context.WithCancel(context.Background())
	return &taskGroup{ctx: ctx, cancel: cancel, ticker: t, fatal: make(chan error, 1)}
}

// Go runs f in a new goroutine. f must return soon after Ctx is canceled.
func (g *taskGroup) Go(f func()) { g.wg.Go(f) }

// Wait waits for all goroutines started by Go.
func (g *taskGroup) Wait() { g.wg.Wait() }

// Fatal returns the channel that receives the error passed to Fail.
func (g *taskGroup) Fatal() <-chan error { return g.fatal }

// fail reports a fatal error. Only the first error is kept.
func (g *taskGroup) fail(err error) {
	select {
	case g.fatal <- err:
	default:
	}
}

// sleep waits for d or until ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// awaitTick waits for the next tick of period d, or of at least idleInterval if busy is false.
func (g *taskGroup) awaitTick(busy bool, d time.Duration) {
	if !busy {
		d = max(d, idleInterval)
	}
	g.ticker.Await(g.ctx, d)
}
