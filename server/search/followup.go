package search

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// The writes have taken effect, so these errors must not ask the client to repeat the transaction.
const (
	errOvertaken   resp.Error = "ERR the transaction was applied, but later commands have replaced the state that its query needs"
	errNotCaptured resp.Error = "ERR the transaction was applied, but not by this node, which cannot answer its query"
	errAppliedBut             = "ERR the transaction was applied, but its query failed: "
)

// A Followup answers the queries that follow the writes of a transaction, from the state just after it. Apply only pins
// that state. The index may move on meanwhile, and is then taken back: the keys that have changed since are indexed as
// they are in the pinned state, and afterwards again as they are now.
type Followup struct {
	e     *Engine
	calls []Call

	mu       sync.Mutex       // Apply takes it, so its holder must not wait
	view     *fsm.PinnedState // nil before Capture, and once its user has taken it
	since    []*subscription  // the changes after view, for each call whose index exists there
	ctx      context.Context  // ends when Apply waits for view
	stop     func()
	captured bool
	closed   bool
}

// Follow prepares for the queries of a transaction that is about to be proposed. It returns an error if one of their
// indexes cannot answer. Otherwise the caller must call Close.
func (e *Engine) Follow(ctx context.Context, calls []Call) (*Followup, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, errBehind)
	defer cancel()
	for _, c := range calls {
		t := e.current()
		if def := t.catalog.Resolve(string(c.Args[1])); def != nil { // else the transaction may create it
			if err := t.byName[def.Name].awaitWorker(ctx); err != nil && !errors.Is(err, errOutdated) {
				return nil, err
			}
		}
	}
	e.adopting.Lock()
	defer e.adopting.Unlock()
	e.watch(1)
	return &Followup{e: e, calls: calls}, nil
}

// Capture pins the state. Apply calls it right after the transaction; see fsm.Machine.PinTransaction.
func (f *Followup) Capture() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.captured {
		return
	}
	v, j := f.e.Machine.PinTransaction(), &f.e.journal
	j.expire(v)
	f.view, f.captured, f.since = v, true, make([]*subscription, len(f.calls))
	for i, c := range f.calls {
		if def := v.Keys.Catalog().Resolve(string(c.Args[1])); def != nil {
			f.since[i] = j.subscribe(disjointPrefixes(def), nil)
		}
	}
	f.ctx, f.stop = yieldToApply(context.Background(), v)
	context.AfterFunc(f.ctx, f.closeView) // the session may be waiting for Apply
}

// takeView returns the view, which the caller must close, or nil.
func (f *Followup) takeView() (v *fsm.PinnedState, captured bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	v, f.view, f.closed = f.view, nil, true
	return v, f.captured
}

func (f *Followup) closeView() {
	if v, _ := f.takeView(); v != nil {
		v.Close()
	}
}

// Answer returns a Reply for each call, once this node has applied the transaction's entry. Call it at most once.
func (f *Followup) Answer(ctx context.Context) []Reply {
	replies := make([]Reply, len(f.calls))
	v, captured := f.takeView()
	if v == nil {
		err := errNotCaptured
		if captured {
			err = errOvertaken
		}
		for i := range replies {
			replies[i] = f.e.failedReply(err)
		}
		return replies
	}
	view := &sharedView{PinnedState: v}
	view.users.Store(1)
	defer view.leave()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.ctx, func() { cancel(errStallsApply) })()
	for i, c := range f.calls {
		reply := f.answer(ctx, view, c, f.since[i])
		replies[i] = func(w *resp.Writer) error { return withoutRetry(reply(w)) }
	}
	return replies
}

// Close releases what f holds.
func (f *Followup) Close() {
	if f.closeView(); f.captured {
		f.stop()
	}
	for _, s := range f.since {
		f.e.journal.unsubscribe(s)
	}
	f.e.adopting.Lock()
	defer f.e.adopting.Unlock()
	f.e.watch(-1)
}

func (f *Followup) answer(ctx context.Context, v *sharedView, c Call, since *subscription) Reply {
	if v.System.Shards().Sharded() {
		return f.e.failedReply(ErrShardedTransaction)
	}
	t := &table{catalog: v.Keys.Catalog(), byName: f.e.current().byName}
	j, err := f.e.parse(t, c)
	if err != nil {
		return f.e.failedReply(err)
	}
	if j.indexer == nil || !j.indexer.def.Equal(t.catalog.Resolve(string(c.Args[1]))) {
		return f.e.failedReply(errOvertaken)
	}
	if !j.op.needsIndex() {
		return f.e.answer(ctx, nil, j)
	}
	wait, cancel := context.WithTimeoutCause(ctx, maxWait, errBehind)
	defer cancel()
	for {
		l, err := j.indexer.rewind(wait, v, since)
		if l != nil {
			defer l.release()
			return f.e.answer(ctx, l, j)
		}
		if err == nil {
			err = j.indexer.awaitWorker(wait)
		}
		if err != nil {
			return f.e.failedReply(err)
		}
	}
}

// rewind returns a lease at v, which may be older than the index. since has the changes after v. Both results are nil if
// the worker has to walk first. Unlike acquire, rewind waits with a view open, so ctx must end when Apply waits for v.
func (x *indexer) rewind(ctx context.Context, v *sharedView, since *subscription) (*lease, error) {
	if err := x.gate.lock(ctx); err != nil {
		return nil, err
	}
	defer x.gate.unlock()
	if err := x.gate.awaitIdle(ctx); err != nil {
		return nil, err
	}
	defer notify(x.wake)
	defer x.publish()
	x.stale.takeFound()
	if x.stale.takeChanged(math.MaxInt, true); x.stale.walking() {
		return nil, x.unusable()
	}
	var later keySet // it includes whatever the index has just taken, or had taken, of the changes after v
	if _, ok := x.e.journal.take(since, &later, math.MaxInt, true); !ok || x.stale.shards.Sharded() {
		return nil, errOvertaken
	}
	markStale := func() {
		for key := range later {
			x.stale.keys.add(key)
		}
		x.view = nil
	}
	markStale()
	defer markStale()
	if err := x.finish(ctx, v.PinnedState); err != nil {
		return nil, err
	} else if len(x.stale.keys) > 0 {
		return nil, errStallsApply
	}
	v.join()
	return newLease(v, []*indexer{x})
}

// withoutRetry rewords an error that says that nothing has happened.
func withoutRetry(err error) error {
	if errors.Is(err, errOutdated) {
		return errOvertaken
	}
	if text, ok := errors.AsType[resp.Error](err); ok {
		if reason, ok := strings.CutPrefix(string(text), "TRYAGAIN "); ok {
			return resp.Error(errAppliedBut + reason)
		}
	}
	return err
}
