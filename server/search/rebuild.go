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
	indexed atomic.Uint64 // the number of the latest load whose indexes have caught up
	wake    chan struct{}
}

func (r *rebuilds) begin() {
	r.loads.Add(1)
	notify(r.wake)
}

// Rebuilding reports whether the indexes have yet to catch up after a start or a snapshot. Queries would then wait on
// this node, although other nodes can answer them. A failed index does not count. Neither does a build that starts
// later, as after FT.CREATE, because all nodes usually run that build at the same time.
//
// The caller sets replaying if committed entries remain to be applied. Those may define an index, so the node then
// counts as rebuilding even if it has none yet. Rebuilding never blocks, and requires TrackRebuilds.
func (e *Engine) Rebuilding(replaying bool) bool {
	return e.rebuilds.indexed.Load() != e.rebuilds.loads.Load() && (replaying || len(e.Machine.Catalog().List()) > 0)
}

// TrackRebuilds keeps Rebuilding current, in the background, until the node stops.
func (e *Engine) TrackRebuilds() {
	e.Go(func() {
		for {
			load := e.rebuilds.loads.Load()
			// The barrier comes first, because the entries that remain to be applied may define more indexes.
			if !e.awaitBarrier(e.Stopping) || !e.awaitIndexes(e.Stopping) {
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
