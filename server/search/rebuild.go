package search

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// barrierRetryInterval is the pause after a read barrier has failed.
const barrierRetryInterval = 100 * time.Millisecond

// rebuilds tracks whether the indexes have caught up with the state that the node loaded last.
type rebuilds struct {
	loads   atomic.Uint64 // states loaded so far; the state at startup is the first
	indexed atomic.Uint64 // the latest of those loads whose indexes have been current
	wake    chan struct{}
}

func (r *rebuilds) begin() {
	r.loads.Add(1)
	notify(r.wake)
}

// Rebuilding reports whether the indexes have yet to catch up after a start or a snapshot, so that queries would wait
// here although other nodes can answer them. A failed index does not count. Neither does a later build, because its
// cause, such as FT.CREATE, usually reaches all nodes at once. If replaying is set, committed entries remain to be
// applied, and may define the first index. Rebuilding never blocks, and requires TrackRebuilds.
func (e *Engine) Rebuilding(replaying bool) bool {
	return e.rebuilds.indexed.Load() != e.rebuilds.loads.Load() && (replaying || len(e.Machine.Catalog().List()) > 0)
}

// TrackRebuilds keeps Rebuilding current, in the background, until the node stops.
func (e *Engine) TrackRebuilds() {
	e.Go(func() {
		for {
			load := e.rebuilds.loads.Load()
			if !e.awaitBarrier(e.Stopping) || !e.awaitIndexes(e.Stopping) { // the log may define further indexes
				return
			}
			e.rebuilds.indexed.Store(load)
			select {
			case <-e.rebuilds.wake:
			case <-e.Stopping.Done():
				return
			}
		}
	})
}

// awaitBarrier waits until the node has caught up with its cluster, and reports whether that happened before ctx ended.
func (e *Engine) awaitBarrier(ctx context.Context) bool {
	for ; ctx.Err() == nil; sleep.For(ctx, barrierRetryInterval) {
		if _, err := e.Cluster.FollowerBarrier(ctx); err == nil {
			return true
		}
	}
	return false
}
