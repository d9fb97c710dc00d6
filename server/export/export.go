// Package export takes a node's data out while it changes: to a Redis that follows the node as its
// replica, and to the readers of the feed of changes. Both read the Machine's journal. The
// package knows no connection and no HTTP; it writes to what it is given.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/server/settings"
)

// The limits of one node.
const (
	// MostFiles is how many RDB files it sends at once. For each, it keeps the old form of all
	// data that changes meanwhile.
	MostFiles    = 2
	MostReplicas = 16
	MostReaders  = 64
)

// Cluster is what an export asks the other nodes; see session.Replicator.
type Cluster interface {
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Tick(ctx context.Context, now int64) error
}

// Exports are all replicas and readers of a node. Any goroutine may call any method.
type Exports struct {
	machine  *fsm.Machine
	cluster  Cluster
	settings *settings.Settings
	files    chan struct{} // has an element for each

	mu       sync.Mutex // guards all below, and what Replica and stream say so
	replicas []*Replica
	streams  []*stream     // those that can be continued, the oldest first
	acked    chan struct{} // is closed and replaced when a replica may have confirmed more
	refusal  refusal
	counts   Counts
}

// Counts are figures of all exports. Except for Readers they count from the start.
type Counts struct {
	Full, Continued int64 // how replicas were served
	Slow            int64 // replicas and readers that were cut for their speed
	Readers         int64
	Changes         int64 // that readers got
	Gone            int64 // readers whose changes were no longer kept
}

// New returns Exports, and has the Machine keep its changes. Call it before the log is replayed.
func New(m *fsm.Machine, c Cluster, s *settings.Settings) *Exports {
	m.KeepChanges(s.Backlog.Load())
	return &Exports{machine: m, cluster: c, settings: s, files: make(chan struct{}, MostFiles), acked: make(chan struct{})}
}

// SetBacklog changes repl-backlog-size.
func (x *Exports) SetBacklog(size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.settings.Backlog.Store(size)
	if j := x.machine.Journal(); j != nil {
		j.Resize(size)
	} else {
		x.machine.KeepChanges(size)
	}
}

// Counts returns the figures of this moment.
func (x *Exports) Counts() Counts {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.counts
}

// Oldest returns the log index after which this node has all changes.
func (x *Exports) Oldest() uint64 {
	if j := x.machine.Journal(); j != nil {
		return j.Stats().Oldest.Index - 1
	}
	return x.machine.Applied().Index
}

func (x *Exports) count(n *int64, by int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	*n += by
}

// Why an export is refused, or ends.
var (
	ErrOff     = errors.New("this node keeps no changes, because repl-backlog-size is 0")
	ErrUnsure  = errors.New("this node cannot tell whether it is up to date")
	ErrSlow    = errors.New("more changes are unread than client-output-buffer-limit allows for a replica")
	ErrReaders = fmt.Errorf("this node has %d readers of changes already", MostReaders)

	errDiverged = fmt.Errorf("%w: it serves no reads", ErrUnsure)
)

const (
	// beat is how often an export makes sure that this node is up to date, and says so.
	beat = time.Second
	// barrierTime bounds that. Usually a barrier fails sooner, after the leader-wait.
	barrierTime = 15 * time.Second
)

// barrier returns once this node has every acknowledged write, with the leader's clock.
func (x *Exports) barrier(ctx context.Context) (now int64, err error) {
	limited, cancel := context.WithTimeout(ctx, barrierTime)
	defer cancel()
	now, err = x.cluster.FollowerBarrier(limited)
	var other *api.NotLeaderError
	switch {
	case err == nil:
		return now, nil
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	case errors.As(err, &other):
		return 0, errDiverged
	}
	return 0, ErrUnsure
}

// follower is a reader of the journal, and what watches over it.
type follower struct {
	*backlog.Reader
	x     *Exports
	woken chan struct{}
	sure  chan struct{} // gets an element after each barrier
}

func (x *Exports) newFollower() *follower {
	return &follower{x: x, woken: make(chan struct{}, 1), sure: make(chan struct{}, 1)}
}

func (f *follower) options() backlog.Options {
	keep := f.x.settings.Output.Load().Replica.Hard
	if keep == 0 {
		keep = math.MaxInt64
	}
	return backlog.Options{Keep: keep, Wake: f.wake}
}

func (f *follower) wake() { signal(f.woken) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// next is the Reader's Next with this package's errors.
func (f *follower) next() (*backlog.Change, error) {
	c, err := f.Next()
	return c, reworded(err)
}

func reworded(err error) error {
	if errors.Is(err, backlog.ErrBehind) {
		return ErrSlow
	}
	return err
}

// watched runs send while another goroutine watches. When that finds a reason to stop, it ends
// send's context and calls cut, which ends a write that waits. watched returns the first reason.
func (f *follower) watched(ctx context.Context, check func() error, cut func(), send func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		stop(f.watch(ctx, check))
		cut()
	})
	stop(send(ctx))
	watcher.Wait()
	err := context.Cause(ctx)
	if errors.Is(err, ErrSlow) {
		f.x.count(&f.x.counts.Slow, 1)
	}
	return err
}

// watch returns when the export must not go on.
func (f *follower) watch(ctx context.Context, check func() error) error {
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	below := time.Now() // when the soft limit was last kept
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if _, err := f.x.barrier(ctx); err != nil {
			return err
		}
		if err := cmp.Or(check(), reworded(f.Err())); err != nil { // a write that waits would not notice
			return err
		}
		patience, limited := f.x.settings.Output.Load().Replica.Patience(int(f.Unread()))
		if !limited {
			below = time.Now()
		} else if time.Since(below) > patience {
			return ErrSlow
		}
		signal(f.sure)
	}
}
