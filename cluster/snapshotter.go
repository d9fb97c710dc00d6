package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// snapshotter schedules and writes this node's snapshots.
type snapshotter struct {
	state *core
	tasks *taskGroup
	log   *slog.Logger

	divergence *divergence
	peers      *peers
	stats      *snapshotStats

	policy     policy
	writeMu    ctxMutex     // serializes snapshots, since each sets TrailingLogs
	rebuilding func() bool  // reports whether a rebuild is running; only the rebuild may snapshot then
	awaited    atomic.Int32 // number of clients waiting for a snapshot
}

// init prepares the internal state. It must be called once, after the exported fields are set.
func (s *snapshotter) init() {
	s.policy, s.writeMu = defaultPolicy, newMutex()
}

// run writes a snapshot whenever one is due and no other member is writing its own.
func (s *snapshotter) run() {
	idle, before := 0, int64(0)
	var c logadapter.Complaint
	for s.tasks.ctx.Err() == nil {
		s.tasks.ticker.Await(s.tasks.ctx, s.policy.Tick)
		behind, size := s.stats.since(), s.stats.size.Load()
		if idle++; behind-before > maxIdleBytes || behind < before {
			idle = 0
		}
		before = behind
		if !s.policy.due(behind, size, idle) || s.state.applied.broken.Load() || !s.divergence.canSnapshot() || s.rebuilding() {
			continue
		}
		if s.backingOff() {
			continue
		}
		var err error
		s.stats.wants.Store(true)
		if s.policy.urgent(behind, size) || s.myTurn() {
			err = s.write(s.tasks.ctx, trailingLogs)
		}
		s.stats.wants.Store(false) // before the backoff, so peers do not wait for this node
		switch {
		case err == nil:
			c = logadapter.Complaint{}
		case s.backingOff(): // already logged by Persist
		case s.tasks.ctx.Err() == nil:
			if c.Due(err.Error(), time.Now()) { // warn only if it persists; a configuration change may be in progress
				s.log.Warn("cannot write a snapshot, so the log keeps growing; trying again", "error", err)
			}
			sleep(s.tasks.ctx, adminTimeout)
		}
	}
}

// myTurn reports whether no other member is writing a snapshot or is ahead in line. This node
// advertises its intent first, so of two concurrent contenders at least one sees the other.
func (s *snapshotter) myTurn() bool {
	ctx, cancel := context.WithTimeout(s.tasks.ctx, pollTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var taken atomic.Bool
	order := s.order()
	mine := slices.Index(order, s.state.id)
	for i, id := range order {
		if i == mine {
			continue
		}
		wg.Go(func() {
			p, err := s.peers.fetchProgress(ctx, id) // unresponsive members are ignored
			if err == nil && (p.Snapshot == writesSnapshot || p.Snapshot == wantsSnapshot && i < mine) {
				taken.Store(true)
			}
		})
	}
	wg.Wait()
	return !taken.Load()
}

// order returns the order in which contending members take snapshots. The leader goes last, because
// clients wait on it.
func (s *snapshotter) order() (ids []string) {
	for _, server := range s.state.servers() {
		ids = append(ids, string(server.ID))
	}
	slices.Sort(ids)
	if r := s.state.raft.Load(); r != nil {
		_, leader := r.LeaderWithID()
		if i := slices.Index(ids, string(leader)); i >= 0 {
			ids = append(slices.Delete(ids, i, i+1), string(leader))
		}
	}
	return ids
}

// write takes a snapshot and keeps trailing entries in the log. With 0 it keeps only the last entry
// that the snapshot covers. hashicorp/raft does not consult the snapshot for that entry's term, so
// a follower that lacked it but had later uncommitted entries would reject a new leader forever.
func (s *snapshotter) write(ctx context.Context, trailing uint64) error {
	r := s.state.raft.Load()
	if r == nil {
		return nil // no log yet
	}
	done := make(chan error, 1)
	s.tasks.Go(func() {
		s.writeMu <- struct{}{}
		defer s.writeMu.unlock()
		conf := r.ReloadableConfig()
		if conf.TrailingLogs = trailing; trailing == 0 {
			conf.TrailingLogs = math.MaxUint64 // Compact deletes the entries instead
		}
		err := r.ReloadConfig(conf)
		if err == nil {
			err = r.Snapshot().Error()
		}
		if err == nil && trailing == 0 {
			err = r.compact()
		}
		conf.TrailingLogs = trailingLogs
		done <- errors.Join(err, r.ReloadConfig(conf))
	})
	select {
	case err := <-done:
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return api.Refusef("snapshot not written: %v", err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// writeNow takes a snapshot for a waiting client and compacts the log.
func (s *snapshotter) writeNow(ctx context.Context) error {
	s.awaited.Add(1)
	defer s.awaited.Add(-1)
	return s.write(ctx, 0)
}

// backingOff reports whether automatic snapshots are suspended after a failed validation.
func (s *snapshotter) backingOff() bool { return s.stats.unloadable.backingOff(time.Now()) }

// addWrites counts the client writes in an applied entry.
func (s *snapshotter) addWrites(b *entry.Batch) { s.stats.applied.writes.Add(countWrites(b)) }

// addBytes counts an applied entry toward the next snapshot.
func (s *snapshotter) addBytes(size int, took time.Duration) {
	s.stats.applied.bytes.Add(s.policy.weight(size, took))
}

// restored records that the state was restored from a snapshot of the given size.
func (s *snapshotter) restored(size int64) { s.stats.record(s.stats.applied.load(), size) }

// capture wraps a view of the state for hashicorp/raft. It must be called from the applier.
func (s *snapshotter) capture(view *fsm.Snapshot) *fsmSnapshot {
	return &fsmSnapshot{s: s, state: view, covers: s.stats.applied.load()}
}

// fsmSnapshot is a point-in-time view of the state. It implements raft.FSMSnapshot.
type fsmSnapshot struct {
	s      *snapshotter
	state  *fsm.Snapshot
	covers totals // applied totals when the snapshot was taken
	writes quietDetector
}

// Persist writes the snapshot while the state machine keeps running. It is throttled unless the log
// grows so fast that the next snapshot is nearly due. If validation fails, hashicorp/raft keeps the
// log and the previous snapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	s.s.stats.writing.Add(1)
	defer s.s.stats.writing.Add(-1)
	defer s.s.stats.begin()()
	s.state.Once()
	size, err := s.state.WriteValidated(throttle.NewWriter(s.s.tasks.ctx, sink, s.urgency))
	if errors.Is(err, fsm.ErrUnloadable) {
		s.s.log.Error("snapshot failed validation and was discarded; no data is lost, but the log grows until a snapshot succeeds. "+
			"This is a bug in raftkv: please report it. If the error names a key, rewrite or delete that key and run RAFT.SNAPSHOT",
			"index", s.state.Position().Index, "error", err, "retry_in", s.s.stats.unloadable.fail(time.Now()))
	}
	if err != nil {
		sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.s.stats.record(s.covers, size)
	s.s.stats.written.Add(1)
	s.s.stats.at.Store(time.Now().Unix())
	s.s.log.Log(s.s.tasks.ctx, logadapter.Verbose, "snapshot written", "bytes", size) // verbose: there may be thousands a day
	return nil
}

// urgency controls throttling; 1 or more means full speed. It grows with the log and reaches 1
// halfway to the next snapshot. It is also 1 during a rebuild, when the node serves no clients, and
// while a client waits for the snapshot and there are no writes.
func (s *fsmSnapshot) urgency() float64 {
	if s.s.rebuilding() {
		return 1
	}
	r := s.s.stats
	if s.s.awaited.Load() > 0 && s.writes.quiet(r.applied.writes.Load(), time.Now()) {
		return 1
	}
	return 2 * float64(r.applied.bytes.Load()-s.covers.bytes) / float64(s.s.policy.threshold(r.size.Load()))
}

// Release frees the view. hashicorp/raft calls it whether or not Persist ran.
func (s *fsmSnapshot) Release() { s.state.Release() }
