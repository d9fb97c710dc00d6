// Package learner measures the recovery point of a permanent learner: a time such that every write
// acknowledged before it is on the learner's disk. That is the start of its latest read barrier, so
// the measurement writes nothing to the log and does not compare the clocks of two machines. The
// package does not know about promotion.
package learner

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// barrierInterval plus one round trip is the highest age that a healthy learner reports.
	barrierInterval = 250 * time.Millisecond
	// saveInterval is how much older the recovery point can be after a crash.
	saveInterval = time.Second
)

// Tracker advances and stores this node's recovery point. It is idle on a voter.
type Tracker struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Clock *clock.Clock
	// Member returns a member's record.
	Member func(id string) (system.Member, bool)
	// CatchUp waits until every write acknowledged before the call is applied locally, and returns
	// an index that covers them.
	CatchUp func(context.Context) (index uint64, err error)

	mu    sync.Mutex
	point point // guarded by mu
}

// point is a recovery point. The zero value means unknown.
type point struct {
	cluster string
	at      time.Duration // by Clock.Elapsed
	wall    time.Time     // by Clock.Local
	index   uint64
}

// Load adopts the stored recovery point. Call it once Raft has started, and before it receives entries.
func (t *Tracker) Load() {
	stored, err := datadir.ReadRecoveryPoint(t.State.Dir.Path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Log.Warn("cannot read the recovery point; it is unknown until this learner has caught up", "error", err)
	}
	r, age := t.State.Raft.Load(), t.Clock.Local().Sub(stored.Time)
	if r != nil && stored.Holds(t.State.Identity().Cluster, r.LastIndex()) && age >= 0 { // else the clock was set back
		t.store(point{stored.Cluster, t.Clock.Elapsed() - age, stored.Time, stored.Index})
	}
}

// Run advances the recovery point whenever this node is a permanent learner, until shutdown.
func (t *Tracker) Run() {
	for t.State.Changed.Until(t.Tasks.Ctx, t.isLearner) == nil && t.Tasks.Ctx.Err() == nil {
		ctx, cancel := t.State.While(t.Tasks.Ctx, t.isLearner)
		var saver sync.WaitGroup
		saver.Go(func() { t.keepSaving(ctx) })
		t.keepAdvancing(ctx)
		saver.Wait()
		cancel()
	}
}

// RecoveryPoint returns this node's recovery point. It is unknown on a voter.
func (t *Tracker) RecoveryPoint() api.RecoveryPoint {
	p := t.load()
	if p.cluster == "" || p.cluster != t.State.Identity().Cluster || !t.State.IsNonvoter(t.State.ID) {
		return api.RecoveryPoint{}
	}
	return api.RecoveryPoint{Known: true, Age: t.age(p)}
}

// age returns the age of p by whichever clock shows more. The wall clock can be set back, and the monotonic
// clock stops while the machine is suspended.
func (t *Tracker) age(p point) time.Duration {
	return max(t.Clock.Elapsed()-p.at, t.Clock.Local().Round(0).Sub(p.wall))
}

func (t *Tracker) keepAdvancing(ctx context.Context) {
	for ctx.Err() == nil {
		began, wall := t.Clock.Elapsed(), t.Clock.Local()
		if index, err := t.CatchUp(ctx); err == nil {
			t.store(point{t.State.Identity().Cluster, began, wall, index})
		}
		t.Tasks.Ticker.Await(ctx, barrierInterval)
	}
}

// keepSaving stores the recovery point periodically, and once more when ctx is done.
func (t *Tracker) keepSaving(ctx context.Context) {
	warn := rate.Sometimes{Interval: time.Minute}
	for saved := t.load(); ctx.Err() == nil; {
		t.Tasks.Ticker.Await(ctx, saveInterval)
		p := t.load()
		if p == saved {
			continue
		}
		at := t.Clock.Local().Add(-t.age(p))
		if err := t.State.Dir.SaveRecoveryPoint(datadir.RecoveryPoint{Cluster: p.cluster, Time: at.UTC(), Index: p.index}); err != nil {
			warn.Do(func() { t.Log.Warn("cannot save the recovery point; a restart will report an older one", "error", err) })
			continue
		}
		saved = p
	}
}

// isLearner reports whether this node is a non-voter that is not waiting to become a voter.
func (t *Tracker) isLearner() bool {
	if !t.State.IsNonvoter(t.State.ID) || t.State.Identity().State == datadir.Left {
		return false
	}
	m, _ := t.Member(t.State.ID)
	return m.Learner
}

func (t *Tracker) load() point {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.point
}

func (t *Tracker) store(p point) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.point = p
}
