package cluster

import (
	"context"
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

// fail reports a fatal error. Only the first error is kept.
func (c *core) fail(err error) {
	select {
	case c.fatal <- err:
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
func (c *core) awaitTick(busy bool, d time.Duration) {
	if !busy {
		d = max(d, idleInterval)
	}
	c.cfg.Ticker.Await(c.ctx, d)
}
