package search

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	// linger is how long the worker lets changes accumulate, so that it does not open a view for every entry.
	linger = 5 * time.Millisecond
	// maxPoll is the longest interval at which a query checks on the worker.
	maxPoll = 20 * time.Millisecond
)

// An indexer keeps the index of one definition current.
type indexer struct {
	e   *Engine
	def *schema.Definition

	wake, wakeLinker chan struct{}
	stop             context.CancelFunc
	stopped          chan struct{} // closed once the graphs are saved
	dropped          atomic.Bool   // set before the watcher stops recording for the indexer

	gate  gate
	stale staleSet    // guarded by gate
	view  *sharedView // guarded by gate; a view, perhaps closed, that the index agrees with, or nil

	// build is nil at first. It is replaced only by the holder of the gate, but cleared by whoever sets failure, and
	// by Engine.unload.
	build   atomic.Pointer[build]
	failure atomic.Pointer[failure]
	memory  share
	usage   usage

	// The gate guards these fields too.
	building bool          // the index has not caught up since it was empty
	backoff  time.Duration // of the retries after a failure
	wait     time.Duration // how long the worker last waited for a view

	slow atomic.Bool // the last query took milliseconds

	// The remaining fields mirror the state behind the gate.
	walking                     atomic.Bool
	pending, indexed            atomic.Int64 // keys in the stale set, and taken from it so far
	oversized                   atomic.Int64 // documents that are left out for lack of memory
	documents, documentFailures atomic.Int64
}

func newIndexer(e *Engine, def *schema.Definition) *indexer {
	x := &indexer{e: e, def: def, wake: make(chan struct{}, 1), wakeLinker: make(chan struct{}, 1), stopped: make(chan struct{})}
	x.gate.init()
	x.stale.journal, x.stale.walker, x.stale.scan.prefixes, x.stale.scan.wake = &e.journal, &e.walker, disjointPrefixes(def), x.wake
	x.stale.lost, x.building, x.memory.forecast.filtered = true, true, def.Filter != ""
	x.publish()
	return x
}

// work indexes changes in the background until ctx is done, so that queries rarely have to.
func (x *indexer) work(ctx context.Context) {
	for ctx.Err() == nil {
		if x.failure.Load() != nil {
			x.awaitRetry(ctx)
			continue
		}
		ran, more := false, false
		x.e.onWorker(ctx, func() { ran, more = x.tryStride() })
		if more {
			continue
		}
		if ran {
			x.awaitWork(ctx)
		}
		if !ran || !x.walking.Load() { // the walker lets keys accumulate by itself
			sleep.For(ctx, linger)
		}
	}
}

func (x *indexer) awaitWork(ctx context.Context) {
	var poll <-chan time.Time
	if x.oversized.Load() > 0 {
		poll = time.After(memoryPoll)
	}
	select {
	case <-x.wake:
	case <-poll:
	case <-ctx.Done():
	}
}

// abandon releases all that a dropped index holds. Its worker has stopped.
func (x *indexer) abandon() {
	_ = x.gate.lock(context.Background()) // cannot fail
	defer x.gate.unlock()
	x.stale.abandon()
	x.e.forecaster.forget(&x.memory.forecast)
	x.discard()
	x.e.size.planned.Store(0)
	x.e.noteSize()
}

// tryStride indexes one stride unless a query is using the index, and reports whether work remains.
func (x *indexer) tryStride() (ran, more bool) {
	if !x.gate.tryLock() {
		return false, false
	}
	defer x.gate.unlock()
	if !x.gate.idle() || x.failure.Load() != nil {
		return false, false
	}
	x.protect(func() {
		if b, changes := x.readStride(); b != nil {
			x.apply(b, changes)
			more = x.stale.scanning && len(changes) > 0 // the walker may have had keys waiting
		}
	})
	return true, more || x.stale.len() > 0
}

// readStride copies the next documents out of the keyspace, so that Apply does not wait while they are indexed.
func (x *indexer) readStride() (*build, []change) {
	keys, start := strideAfter(x.wait), time.Now()
	appetite := x.stale.appetite(keys)
	if x.stale.scanning { // names that the stride leaves in the stale set are not counted as memory
		keys += maxWalkSurplus
	}
	v := x.e.openView(appetite, false, x)
	defer v.Close()
	x.wait = time.Since(start)
	if x.stale.lost {
		x.memory.fitted.Store(max(x.memory.fitted.Load(), x.memory.used.Load()))
		x.stale.restart()
		x.view, x.building = nil, true
		x.build.Store(newBuild(x))
	}
	b := x.build.Load()
	if b == nil {
		return nil, nil
	}
	if len(b.oversized) > 0 && time.Since(b.checked) >= memoryPoll {
		b.retryOversized(&x.stale.keys, x.documentBudget())
	}
	return b, b.read(v, &x.stale.keys, keys)
}

// strideAfter returns the number of keys in a stride, given the wait for the previous view. Consecutive long entries
// leave one view each, and with strides of the usual length the backlog would grow for as long as they continue.
func strideAfter(wait time.Duration) int {
	const shortWait, maxStrides = 2 * time.Millisecond, 128
	return strideKeys * int(min(max(wait/shortWait, 1), maxStrides))
}

// finish indexes the keys that the stale set holds, as they are in v. It leaves the rest once Apply waits for the view.
func (x *indexer) finish(ctx context.Context, v *fsm.PinnedState) error {
	for len(x.stale.keys) > 0 && !v.StallsApply() {
		b := x.build.Load()
		if err := x.unusable(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		x.protect(func() { x.apply(b, b.read(v, &x.stale.keys, strideKeys)) })
	}
	return nil
}

// apply updates the index. The caller holds the gate, and there are no readers.
func (x *indexer) apply(b *build, changes []change) {
	if len(changes) > 0 {
		x.view = nil
	}
	if n := len(changes); n > 0 && documentSize(&changes[n-1].doc) >= strideBytes { // a large document ends its stride
		x.e.largeDocument.Lock()
		defer x.e.largeDocument.Unlock()
		b.limit(&changes[n-1].doc, x.documentBudget())
	}
	oversized := len(b.oversized)
	for rest, first := changes, true; first || len(rest) > 0 && x.unusable() == nil; first = false { // a new build may have no changes
		chunk := rest[:min(len(rest), strideKeys)]
		rest = rest[len(chunk):]
		b.apply(chunk)
		x.documents.Store(int64(b.index.Len()))
		x.e.forecaster.learn(&x.memory.forecast, chunk, b.index.Len(), b.bytes())
		x.account(b.bytes())
		x.e.Machine.PaceAllocations() // a stride may be long, and a query may take several
	}
	if oversized == 0 && len(b.oversized) > 0 {
		x.e.Log.Warn("a document is left out of a search index until there is memory for it; see FT.INFO", "index", x.def.Name)
	}
	x.oversized.Store(int64(len(b.oversized)))
	x.indexed.Add(int64(len(changes)))
	x.documentFailures.Store(int64(len(b.rejected)))
	x.publish()
	notify(x.wakeLinker)
}

// publish updates the mirrors of the stale set. The caller holds the gate.
func (x *indexer) publish() {
	x.pending.Store(int64(x.stale.len()))
	x.walking.Store(x.stale.walking())
	x.settle()
}

// awaitWorker waits until the worker has finished its walks, and has either nearly caught up or indexed as many keys
// as are pending now.
func (x *indexer) awaitWorker(ctx context.Context) error {
	goal := x.indexed.Load() + x.pending.Load()
	for poll := time.Millisecond; x.walking.Load() || x.pending.Load() > maxUnderView && x.indexed.Load() < goal; poll = min(2*poll, maxPoll) {
		switch err := x.unusable(); {
		case err != nil:
			return err
		case x.e.Stopping.Err() != nil:
			return api.ErrShutdown
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		sleep.For(ctx, poll)
	}
	return nil
}

// unusable returns why the index cannot answer queries, or nil.
func (x *indexer) unusable() error {
	if x.dropped.Load() {
		return errOutdated
	}
	if f := x.failure.Load(); f != nil {
		return f.reply
	}
	return nil
}
