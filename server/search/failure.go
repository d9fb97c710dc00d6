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
	// memoryPoll is how often an index that did not fit checks for free memory.
	memoryPoll = time.Second
	// retryDelay is how long an index stays failed otherwise. Its documents may have changed meanwhile.
	retryDelay = 10 * time.Minute
)

// A failure is why an index was discarded on this node.
type failure struct {
	reason string // names no key or value
	reply  resp.Error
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
	f := &failure{reason: reason, needs: needs, reply: resp.Error("ERR the index has failed on this node: " + reason)}
	if !x.failure.CompareAndSwap(nil, f) {
		return
	}
	x.e.Log.Error("a search index has failed; its queries return errors", append([]any{"index", x.def.Name, "reason", reason}, attrs...)...)
	x.discard()
	notify(x.wake)
	notify(x.wakeLinker)
}

// discard releases the index's memory.
func (x *indexer) discard() {
	x.build.Store(nil)
	x.documents.Store(0)
	x.e.bytes.Add(-x.bytes.Swap(0))
}

// account records the size of the index, and fails the index if its growth takes all indexes over the limit.
func (x *indexer) account(bytes int64) {
	growth := bytes - x.bytes.Swap(bytes)
	total := x.e.bytes.Add(growth)
	if limit := x.e.MemoryLimit(); growth > 0 && total > limit {
		x.fail("it does not fit in memory", bytes+bytes/4, "bytes", bytes, "limit", limit)
	}
	if x.unusable() != nil { // another goroutine may have discarded the index before the Swap
		x.discard()
	}
}

// awaitRetry waits until a failed index may be built again, and then clears the failure.
func (x *indexer) awaitRetry(ctx context.Context) {
	if x.gate.lock(ctx) != nil {
		return
	}
	x.stale.keySet, x.stale.walks, x.view = keySet{lost: true}, nil, nil
	x.publish()
	x.discard()
	x.gate.unlock()
	needs, end := x.failure.Load().needs, time.Now().Add(retryDelay)
	for ctx.Err() == nil && time.Now().Before(end) && (needs == 0 || x.e.room() < needs) {
		sleep.For(ctx, memoryPoll)
	}
	if ctx.Err() == nil {
		x.e.Log.Info("building a failed search index again", "index", x.def.Name)
		x.failure.Store(nil)
	}
}
