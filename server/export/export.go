// Package export streams a node's changes to Redis replicas and to readers of the change feed. Both
// consume the Machine's backlog. The package writes to the io.Writer or Sink it is given, and knows
// nothing about connections or HTTP.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/server/settings"
)

// Per-node limits.
const (
	// MaxFiles limits concurrent RDB transfers. While a transfer runs, the old versions of all
	// modified data stay in memory.
	MaxFiles    = 2
	MaxReplicas = 16
	MaxReaders  = 64
)

// Cluster is the part of session.Replicator that exports need.
type Cluster interface {
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Tick(ctx context.Context, now int64) error
}

// Exports manages a node's replicas and feed readers. It is safe for concurrent use.
type Exports struct {
	machine   *fsm.Machine
	cluster   Cluster
	settings  *settings.Settings
	fileSlots chan struct{} // semaphore for RDB transfers
	maxLag    atomic.Int64  // see LimitLag
	slots     slotWatcher

	mu        sync.Mutex // guards the fields below, and the marked fields of Replica and stream
	replicas  []*Replica
	streams   []*stream     // resumable streams, oldest first
	acked     chan struct{} // closed and replaced whenever a replica's acknowledged index may have advanced
	rejection rejection
	known     []knownLimits // oldest first
	stalls    []Stall       // oldest first; at most MaxReplicas
	counts    Counts
	transfers map[*Client]bool // clients that are receiving an RDB file
}

// Counts holds export statistics. All but Readers are cumulative.
type Counts struct {
	Full, Continued int64 // full and partial resyncs
	Slow            int64 // replicas and readers disconnected as too slow
	Readers         int64
	Changes         int64 // sent to readers
	Gone            int64 // readers whose position was no longer in the backlog
}

// New returns an Exports and enables m's backlog. It must be called before log replay.
func New(m *fsm.Machine, c Cluster, s *settings.Settings) *Exports {
	m.EnableBacklog(s.Backlog.Load())
	x := &Exports{
		machine: m, cluster: c, settings: s, fileSlots: make(chan struct{}, MaxFiles), acked: make(chan struct{}),
		transfers: make(map[*Client]bool),
	}
	m.OnShards(x.slots.onShards)
	return x
}

// LimitLag caps the bytes of changes that are kept for a slow replica or reader, whatever its output
// limit is. It must be called before the first export.
func (x *Exports) LimitLag(bytes int64) { x.maxLag.Store(bytes) }

// SetBacklog changes repl-backlog-size.
func (x *Exports) SetBacklog(size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.settings.Backlog.Store(size)
	if changes := x.machine.Backlog(); changes != nil {
		changes.Resize(size)
	} else {
		x.machine.EnableBacklog(size)
	}
}

// Counts returns the current statistics.
func (x *Exports) Counts() Counts {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.counts
}

// Oldest returns the log index after which all changes are retained.
func (x *Exports) Oldest() uint64 {
	if changes := x.machine.Backlog(); changes != nil {
		return changes.Stats().Oldest.Index - 1
	}
	return x.machine.Applied().Index
}

func (x *Exports) count(n *int64, by int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	*n += by
}

// Errors that reject or end an export.
var (
	ErrBacklogDisabled = errors.New("this node keeps no changes, because repl-backlog-size is 0")
	ErrStale           = errors.New("this node cannot tell whether it is up to date")
	ErrSlow            = errors.New("more changes are unread than client-output-buffer-limit allows for a replica")
	ErrTooManyReaders  = fmt.Errorf("this node has %d readers of changes already", MaxReaders)

	errDiverged = fmt.Errorf("%w: it serves no reads", ErrStale)
)

const (
	// heartbeatInterval is how often an export confirms that this node is up to date.
	heartbeatInterval = time.Second
	// barrierTimeout bounds each read barrier. A failing barrier usually returns sooner, when the
	// leader-wait timeout expires.
	barrierTimeout = 15 * time.Second
)

// barrier waits until this node has applied all acknowledged writes, and returns the leader's time.
func (x *Exports) barrier(ctx context.Context) (now int64, err error) {
	limited, cancel := context.WithTimeout(ctx, barrierTimeout)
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
	return 0, ErrStale
}

// tailer reads the backlog for one export. Its watchdog ends the export if this node is stale or
// the client is too slow.
type tailer struct {
	*backlog.Reader
	x         *Exports
	woken     chan struct{}
	confirmed chan struct{} // signaled after each successful barrier
}

func (x *Exports) newTailer() *tailer {
	return &tailer{x: x, woken: make(chan struct{}, 1), confirmed: make(chan struct{}, 1)}
}

func (f *tailer) options() backlog.Options {
	keep := f.x.settings.Output.Load().Replica.Hard
	if keep == 0 {
		keep = math.MaxInt64
	}
	return backlog.Options{MaxLag: min(keep, cmp.Or(f.x.maxLag.Load(), math.MaxInt64)), Wake: f.wake}
}

func (f *tailer) wake() { signal(f.woken) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// next returns the next change, translating the backlog's errors.
func (f *tailer) next() (*backlog.Change, error) {
	c, err := f.Next()
	return c, translateErr(err)
}

func translateErr(err error) error {
	if errors.Is(err, backlog.ErrBehind) {
		return ErrSlow
	}
	return err
}

// supervise runs send alongside the watchdog and returns the first error from either. When the
// watchdog stops, it cancels send's context and calls interrupt to unblock a pending write.
func (f *tailer) supervise(ctx context.Context, check func() error, interrupt func(), send func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		stop(f.watch(ctx, check))
		interrupt()
	})
	stop(send(ctx))
	watcher.Wait()
	err := context.Cause(ctx)
	if errors.Is(err, ErrSlow) {
		f.x.count(&f.x.counts.Slow, 1)
	}
	return err
}

// watch is the watchdog. It checks the export on every heartbeat, and returns an error when the
// export must end.
func (f *tailer) watch(ctx context.Context, check func() error) error {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	below := time.Now() // last time the reader was below the soft limit
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if _, err := f.x.barrier(ctx); err != nil {
			return err
		}
		// Check here too: the sender cannot notice these errors while it is blocked in a write.
		if err := cmp.Or(check(), translateErr(f.Err())); err != nil {
			return err
		}
		timeout, limited := f.x.settings.Output.Load().Replica.SoftTimeout(int(f.Unread()))
		if !limited {
			below = time.Now()
		} else if time.Since(below) > timeout {
			return ErrSlow
		}
		signal(f.confirmed)
	}
}
