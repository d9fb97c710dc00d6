package search

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp"
)

const (
	// memoryPoll is how often an index or document that did not fit checks for free memory.
	memoryPoll = time.Second
	// retryDelay is how long an index stays failed otherwise. Its documents may have changed meanwhile.
	retryDelay = 10 * time.Minute
)

// A failure is why an index was discarded on this node.
type failure struct {
	reason string // names no key or value
	reply  resp.Error
	data   int64 // the size of the keyspace
	needs  int64 // the free memory at which to try again, or 0 after a panic
}

// protect runs fn, and fails the index if fn panics.
func (x *indexer) protect(fn func()) {
	defer func() {
		if p := recover(); p != nil {
			x.fail("an internal error; see the node's log", 0, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	fn()
}

// fail discards the index. Queries in progress keep their build.
func (x *indexer) fail(reason string, needs int64, attrs ...any) {
	f := &failure{reason: reason, needs: needs, data: x.e.Machine.Bytes(), reply: resp.Error("ERR the index has failed on this node: " + reason)}
	if !x.failure.CompareAndSwap(nil, f) {
		return
	}
	x.e.Log.Error("a search index has failed; its queries return errors", append([]any{"index", x.def.Name, "reason", reason}, attrs...)...)
	x.discard()
	notify(x.wake)
	notify(x.wakeLinker)
}

// awaitRetry waits until a failed index may be built again, and then clears the failure. An index that did not fit is
// tried when there is room, or with a backoff when data was deleted, which may have been its documents.
func (x *indexer) awaitRetry(ctx context.Context) {
	if x.gate.lock(ctx) != nil {
		return
	}
	x.stale.abandon()
	x.e.forecaster.forget(&x.memory.forecast)
	x.view, x.building, x.backoff = nil, true, min(max(2*x.backoff, memoryPoll), retryDelay)
	x.publish()
	x.discard()
	f, backoff, start := x.failure.Load(), x.backoff, time.Now()
	x.gate.unlock()
	for peak := f.data; ctx.Err() == nil; sleep.For(ctx, memoryPoll) {
		data, waited := x.e.Machine.Bytes(), time.Since(start)
		peak = max(peak, data)
		if f.needs != 0 && x.claimRoom(f.needs) {
			break
		}
		if waited >= retryDelay || f.needs != 0 && data < peak && waited >= backoff {
			x.e.forecaster.follow(&x.memory.forecast, x.stale.scan.prefixes, 0)
			break
		}
	}
	if ctx.Err() == nil {
		x.e.Log.Info("building a failed search index again", "index", x.def.Name)
		x.failure.Store(nil)
	}
}

// claimRoom reserves memory for a failed index, and reports whether there was enough. Without the reservation, all failed
// indexes would start at once in the room for one, and make other indexes fail.
func (x *indexer) claimRoom(bytes int64) bool {
	if x.e.room() < bytes {
		return false
	}
	x.e.shedding.Lock()
	defer x.e.shedding.Unlock()
	if _, own := x.footprint(); x.e.unreservedRoom()+own < bytes {
		return false
	}
	x.e.forecaster.follow(&x.memory.forecast, x.stale.scan.prefixes, bytes)
	return true
}
