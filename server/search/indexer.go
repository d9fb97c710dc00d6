package search

import (
	"context"
	"math"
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

	// journal holds the keys that changed since the last view. Apply writes it, so it may be used only in the
	// callback of Machine.PinState, by the holder of the gate.
	journal keySet

	gate  gate
	stale staleSet    // guarded by gate
	view  *sharedView // guarded by gate; a view, perhaps closed, that the index agrees with, or nil

	// build is nil at first. It is replaced only by the holder of the gate, but cleared by whoever sets failure.
	build   atomic.Pointer[build]
	failure atomic.Pointer[failure]
	bytes   atomic.Int64 // the indexer's part of Engine.bytes

	// newShare is a moving average of the share of changes that add a document. It is guarded by gate.
	newShare float64

	slow atomic.Bool // the last query took milliseconds

	// The remaining fields mirror the state behind the gate.
	walking                     atomic.Bool
	progress                    atomic.Uint64 // the bits of a float64
	pending, indexed            atomic.Int64  // keys in the stale set, and taken from it so far
	pendingBytes                atomic.Int64  // what the pending keys are expected to add to bytes
	documents, documentFailures atomic.Int64
}

func newIndexer(e *Engine, def *schema.Definition) *indexer {
	x := &indexer{e: e, def: def, wake: make(chan struct{}, 1), wakeLinker: make(chan struct{}, 1), stopped: make(chan struct{})}
	x.gate.init()
	x.stale.lost = true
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
			select {
			case <-x.wake:
			case <-ctx.Done():
			}
		}
		sleep.For(ctx, linger)
	}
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
		}
	})
	return true, !x.stale.empty()
}

// readStride copies the next documents out of the keyspace, so that Apply does not wait while they are indexed.
func (x *indexer) readStride() (*build, []change) {
	v := x.e.openView(x)
	defer v.Close()
	if x.stale.lost {
		x.stale.restart()
		x.view = nil
		x.build.Store(newBuild(x))
	}
	b := x.build.Load()
	if b == nil {
		return nil, nil
	}
	x.stale.walk(x.def, v)
	return b, b.read(v, &x.stale.keySet)
}

// finish indexes all changed keys at v, to which the stale set was last advanced. The stale set has no walks. finish
// leaves the remaining keys in the stale set once Apply waits for the view.
func (x *indexer) finish(ctx context.Context, v *fsm.PinnedState) error {
	for !x.stale.empty() && !v.StallsApply() {
		b := x.build.Load()
		if err := x.unusable(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		x.protect(func() { x.apply(b, b.read(v, &x.stale.keySet)) })
	}
	return nil
}

// apply updates the index. The caller holds the gate, and there are no readers.
func (x *indexer) apply(b *build, changes []change) {
	if len(changes) > 0 {
		x.view = nil
	}
	before := b.index.Len()
	if !b.apply(changes) {
		x.fail("a document does not fit in memory", b.bytes()+4*b.extractor.maxBytes)
		return
	}
	const window = 16 * strideKeys
	x.newShare += (float64(max(b.index.Len()-before, 0)) - x.newShare*float64(len(changes))) / window
	x.indexed.Add(int64(len(changes)))
	x.documents.Store(int64(b.index.Len()))
	x.documentFailures.Store(int64(len(b.rejected)))
	x.account(b.bytes())
	x.publish()
	notify(x.wakeLinker)
	x.e.Machine.PaceAllocations() // no commit slows the indexing of a backlog
}

// publish updates the mirrors of the stale set. The caller holds the gate.
func (x *indexer) publish() {
	x.progress.Store(math.Float64bits(x.stale.progress()))
	x.pending.Store(int64(len(x.stale.keys)))
	x.walking.Store(x.stale.walking())
	// A small index says little about the cost of a document, so it is expected to double at most.
	growth := min(x.newShare*float64(len(x.stale.keys))/float64(max(x.documents.Load(), 1)), 1)
	x.pendingBytes.Store(int64(growth * float64(x.bytes.Load())))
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
