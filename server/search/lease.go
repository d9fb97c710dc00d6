package search

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// maxUnderView is how many changed keys a query indexes while it holds its view, unless writers outpace it.
const maxUnderView = 8 * strideKeys

// errOutdated means that the catalog changed after a query had resolved its indexes.
var errOutdated = errors.New("the catalog has changed")

// A lease is a view together with indexes that agree with it exactly, and do not change until release.
type lease struct {
	*sharedView
	builds []*build
}

// A sharedView closes when its last user leaves.
type sharedView struct {
	*fsm.PinnedState
	users atomic.Int64
}

// join adds a user, unless the view is closed.
func (v *sharedView) join() bool {
	for n := v.users.Load(); n > 0; n = v.users.Load() {
		if v.users.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

func (v *sharedView) leave() {
	if v.users.Add(-1) == 0 {
		v.Close()
	}
}

// acquire returns a lease whose view includes every entry applied before the call.
func (e *Engine) acquire(ctx context.Context, list ...*indexer) (*lease, error) {
	applied := e.Machine.Applied().Index
	e.Machine.PaceAllocations()                                                 // a query claims no memory for its first megabyte
	list = slices.Compact(slices.SortedFunc(slices.Values(list), compareNames)) // the order of the gates
	for limit := maxUnderView; ; limit = math.MaxInt {
		l, behind, err := e.tryAcquire(ctx, list, applied, limit)
		if behind == nil {
			return l, err
		}
		if err := behind.awaitWorker(ctx); err != nil {
			return nil, err
		}
	}
}

func compareNames(a, b *indexer) int { return strings.Compare(a.def.Name, b.def.Name) }

// tryAcquire returns a lease, or an indexer that has to walk or has more than limit changed keys.
func (e *Engine) tryAcquire(ctx context.Context, list []*indexer, applied uint64, limit int) (_ *lease, behind *indexer, _ error) {
	for _, x := range list {
		if err := x.gate.lock(ctx); err != nil {
			return nil, nil, err
		}
		defer x.gate.unlock()
	}
	// Queries that waited together share one update. Otherwise each would wait for its predecessor under a write load.
	if len(list) == 1 && list[0].view != nil && list[0].view.Index >= applied && list[0].view.join() {
		l, err := newLease(list[0].view, list)
		return l, nil, err
	}
	v, behind, err := e.exactView(ctx, list, limit)
	if v == nil {
		return nil, behind, err
	}
	shared := &sharedView{PinnedState: v}
	shared.users.Store(1)
	l, err := newLease(shared, list)
	return l, nil, err
}

// newLease takes over the caller's use of v. The caller holds the gates.
func newLease(v *sharedView, list []*indexer) (*lease, error) {
	l := &lease{sharedView: v}
	for _, x := range list {
		b := x.build.Load()
		if err := x.unusable(); err != nil {
			l.release()
			return nil, err
		}
		x.view, l.builds = v, append(l.builds, b)
		x.gate.addReader()
	}
	return l, nil
}

// exactView opens a view and updates the indexes to it. The caller holds their gates.
func (e *Engine) exactView(ctx context.Context, list []*indexer, limit int) (_ *fsm.PinnedState, behind *indexer, err error) {
	for {
		v := e.openView(limit, true, list...)
		busy := slices.IndexFunc(list, func(x *indexer) bool { return !x.stale.empty() && !x.gate.idle() })
		if busy < 0 {
			if behind, err = finishAll(ctx, v, list, limit); behind == nil && err == nil {
				return v, nil, nil
			}
			v.Close()
			return nil, behind, err
		}
		v.Close()
		if err := list[busy].gate.awaitIdle(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// finishAll updates the indexes to v, or returns the first that has too much left to do.
func finishAll(ctx context.Context, v *fsm.PinnedState, list []*indexer, limit int) (behind *indexer, _ error) {
	for _, x := range list {
		if err := x.unusable(); err != nil {
			return nil, err
		}
		if x.stale.walking() || x.stale.journaled > 0 || len(x.stale.keys) > limit {
			return x, nil
		}
		if err := x.finish(ctx, v); err != nil {
			return nil, err
		}
		if !x.stale.empty() {
			return x, nil
		}
	}
	return nil, nil
}

// openView pins the current state, and updates the stale set of each indexer in list with the keys that have changed up
// to that state. For limit and whole, see journal.take. The caller must hold the gate of each indexer in list.
func (e *Engine) openView(limit int, whole bool, list ...*indexer) *fsm.PinnedState {
	for _, x := range list {
		x.stale.takeFound()
	}
	v := e.Machine.PinState(func(v *fsm.PinnedState) {
		e.journal.expire(v)
		e.forecaster.view(v.Keys.Bytes(), list)
		for _, x := range list {
			x.stale.takeChanged(limit, whole)
		}
	})
	for _, x := range list {
		if x.stale.followSlots(v.System.Shards()); whole && !x.stale.empty() {
			notify(x.wake) // the query may give up
		}
		x.publish()
	}
	return v
}

// check returns errOutdated unless the view has the given catalog, and fsm.ErrTickNeeded if a document expires
// between the view's log time and now.
func (l *lease) check(catalog *schema.Catalog, now int64) (err error) {
	if !l.Keys.Catalog().SameIndexes(catalog) {
		return errOutdated
	}
	l.Keys.EachExpiring(l.Keys.Times(l.Now), l.Keys.Times(now), func(key []byte) bool {
		if slices.ContainsFunc(l.builds, func(b *build) bool { return covers(b.def, key) }) {
			err = fsm.ErrTickNeeded
		}
		return err == nil
	})
	return err
}

// buildOf returns the build of one of the lease's indexers.
func (l *lease) buildOf(x *indexer) *build {
	return l.builds[slices.IndexFunc(l.builds, func(b *build) bool { return b.owner == x })]
}

func (l *lease) release() {
	for _, b := range l.builds {
		b.owner.gate.removeReader()
	}
	l.leave()
}
