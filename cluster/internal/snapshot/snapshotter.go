// Package snapshot decides when a node takes a snapshot, staggers snapshots across members,
// throttles the writing, and compacts the log. It does not know the snapshot format.
package snapshot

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
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Snapshotter schedules and writes this node's snapshots.
type Snapshotter struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	Divergence Divergence
	Liveness   Liveness
	Peers      Peers
	Stats      *Stats

	Policy         Policy
	TrailingBytes  int64        // see minTrailingBytes
	writeMu        task.Mutex   // serializes snapshots, since each sets TrailingLogs
	Rebuilding     func() bool  // reports whether a rebuild is running; only the rebuild may snapshot then
	waitingClients atomic.Int32 // number of clients waiting for a snapshot
	sizes          logSizes
	holding        atomic.Bool // the log has entries that are kept only for a lagging member
	revoked        atomic.Bool // the snapshot in progress was abandoned for a newer state from the leader
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (s *Snapshotter) Init() {
	s.Policy, s.TrailingBytes, s.writeMu = defaultPolicy, minTrailingBytes, task.NewMutex()
}

// Run writes a snapshot whenever one is due and no other member is writing its own.
func (s *Snapshotter) Run() {
	idle, before := 0, int64(0)
	var c logadapter.Dedup
	for s.Tasks.Ctx.Err() == nil {
		s.Tasks.Ticker.Await(s.Tasks.Ctx, s.Policy.Tick)
		s.releaseHeld()
		pending := s.Stats.backlog()
		if idle++; pending.weight-before > idleBytes(pending.size+pending.live) || pending.weight < before {
			idle = 0
		}
		before = pending.weight
		if !s.Policy.due(pending, idle) || s.State.Applied.Broken.Load() || !s.Divergence.CanSnapshot() || s.Rebuilding() {
			continue
		}
		if s.BackingOff() {
			continue
		}
		var err error
		s.Stats.Wants.Store(true)
		if s.Policy.urgent(pending) || s.MyTurn() {
			err = s.Write(s.Tasks.Ctx, replica.TrailingLogs)
		}
		s.Stats.Wants.Store(false) // before the backoff, so peers do not wait for this node
		switch {
		case err == nil:
			c = logadapter.Dedup{}
		case s.BackingOff(): // already logged by Persist
		case s.Tasks.Ctx.Err() == nil:
			if c.Due(err.Error(), time.Now()) { // warn only if it persists; a configuration change may be in progress
				s.Log.Warn("cannot write a snapshot, so the log keeps growing; retrying", "error", err)
			}
			task.Sleep(s.Tasks.Ctx, replica.AdminTimeout)
		}
	}
}

// MyTurn reports whether this node may take a snapshot now, because no other member is writing one
// or is waiting ahead of it. This node advertises its intent first, so if two nodes check
// concurrently, at least one sees the other.
func (s *Snapshotter) MyTurn() bool {
	ctx, cancel := context.WithTimeout(s.Tasks.Ctx, peer.PollTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var taken atomic.Bool
	order := s.Order()
	mine := slices.Index(order, s.State.ID)
	for i, id := range order {
		if i == mine {
			continue
		}
		wg.Go(func() {
			p, err := s.Peers.FetchProgress(ctx, id) // unresponsive members are ignored
			if err == nil && (p.Snapshot == peer.WritesSnapshot || p.Snapshot == peer.WantsSnapshot && i < mine) {
				taken.Store(true)
			}
		})
	}
	wg.Wait()
	return !taken.Load()
}

// Order returns the order in which contending members take snapshots. The leader goes last, because
// clients wait on it.
func (s *Snapshotter) Order() (ids []string) {
	for _, server := range s.State.Servers() {
		ids = append(ids, string(server.ID))
	}
	slices.Sort(ids)
	if r := s.State.Raft.Load(); r != nil {
		_, leader := r.LeaderWithID()
		if i := slices.Index(ids, string(leader)); i >= 0 {
			ids = append(slices.Delete(ids, i, i+1), string(leader))
		}
	}
	return ids
}

// Write takes a snapshot and compacts the log down to the given number of trailing entries. If
// trailing is 0, no entries are kept for lagging members either.
func (s *Snapshotter) Write(ctx context.Context, trailing uint64) error {
	r := s.State.Raft.Load()
	if r == nil {
		return nil // no log yet
	}
	done := make(chan error, 1)
	s.Tasks.Go(func() {
		s.writeMu <- struct{}{}
		defer s.writeMu.Unlock()
		conf := r.ReloadableConfig()
		conf.TrailingLogs = math.MaxUint64 // compact deletes the entries instead
		err := r.ReloadConfig(conf)
		if err == nil {
			if err = r.Snapshot().Error(); s.revoked.Swap(false) {
				err = raft.ErrNothingNewToSnapshot
			}
			s.Stats.attempted(err)
		}
		if err == nil {
			err = s.compact(r, trailing)
		}
		conf.TrailingLogs = replica.TrailingLogs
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

// WriteNow takes a snapshot for a waiting client and compacts the log.
func (s *Snapshotter) WriteNow(ctx context.Context) error {
	s.waitingClients.Add(1)
	defer s.waitingClients.Add(-1)
	return s.Write(ctx, 0)
}

// BackingOff reports whether automatic snapshots are suspended after a failed validation.
func (s *Snapshotter) BackingOff() bool { return s.Stats.unloadable.backingOff(time.Now()) }

// AddEntry counts an entry toward the next snapshot. The applier calls it after applying l, which
// decodes to b.
func (s *Snapshotter) AddEntry(l *raft.Log, b *entry.Batch, took time.Duration) {
	size, applied := len(l.Data), &s.Stats.Applied
	s.sizes.add(l.Index, size)
	writes := countWrites(b)
	large := int64(size) >= max(writes, 1)*largeCommand
	if large {
		applied.large.Add(int64(size))
	}
	if large || s.Stats.chunks.Load() > 0 {
		buffered, _ := s.State.Machine.PendingChunks()
		s.Stats.chunks.Store(buffered)
	}
	applied.writes.Add(writes)
	applied.logged.Add(int64(size))
	applied.data.Store(s.State.Machine.Bytes())
	applied.Bytes.Add(s.Policy.weight(size, took))
}

// Restored records that the state was restored from a snapshot of the given size.
func (s *Snapshotter) Restored(size int64) {
	s.Stats.Applied.data.Store(s.State.Machine.Bytes())
	s.record(s.Stats.Applied.load(), size)
}

// record records a snapshot of the given size. A compressed snapshot understates the cost of writing
// and loading the state, so the size counts as at least that of the data.
func (s *Snapshotter) record(covered totals, size int64) {
	s.Stats.record(covered, max(size, covered.data))
}

// Capture wraps a view of the state for hashicorp/raft. It must be called from the applier.
func (s *Snapshotter) Capture(view *fsm.Snapshot) *FSMSnapshot {
	return &FSMSnapshot{s: s, state: view, covers: s.Stats.Applied.load()}
}

// FSMSnapshot is a point-in-time view of the state. It implements raft.FSMSnapshot.
type FSMSnapshot struct {
	s      *Snapshotter
	state  *fsm.Snapshot
	covers totals // applied totals when the snapshot was taken
	writes quietDetector
}

// Persist writes the snapshot while the state machine keeps running. It is throttled unless the log
// grows so fast that the next snapshot is nearly due. If validation fails, hashicorp/raft keeps the
// log and the previous snapshot.
func (s *FSMSnapshot) Persist(sink raft.SnapshotSink) error {
	s.s.Stats.Writing.Add(1)
	defer s.s.Stats.Writing.Add(-1)
	defer s.s.Stats.begin()()
	s.state.SinglePass()
	size, err := s.state.WriteValidated(throttle.NewWriter(s.s.Tasks.Ctx, sink, s.Urgency))
	if errors.Is(err, fsm.ErrRevoked) {
		s.s.revoked.Store(true)
	} else if errors.Is(err, fsm.ErrUnloadable) {
		s.s.Log.Error("snapshot failed validation and was discarded; no data is lost, but the log grows until a snapshot succeeds. "+
			"This is a bug in raftkv: please report it. If the error names a key, rewrite or delete that key and run RAFT.SNAPSHOT",
			"index", s.state.Position().Index, "error", err, "retry_in", s.s.Stats.unloadable.fail(time.Now()))
	}
	if err != nil {
		sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.s.record(s.covers, size)
	s.s.Stats.written.Add(1)
	s.s.Stats.lastFinishedAt.Store(time.Now().Unix())
	s.s.Log.Log(s.s.Tasks.Ctx, logadapter.Verbose, "snapshot written", "bytes", size) // verbose: there may be thousands a day
	return nil
}

// Urgency returns a value that controls throttling; 1 or more means full speed. It grows with the
// log and reaches 1 halfway to the next snapshot. It is also 1 during a rebuild, since the node
// then serves no clients, when a client is waiting for the snapshot while no writes arrive, and
// after a bulk load, which a restart would otherwise have to replay.
func (s *FSMSnapshot) Urgency() float64 {
	if s.s.Rebuilding() {
		return 1
	}
	r := s.s.Stats
	if s.s.waitingClients.Load() > 0 && s.writes.quiet(r.Applied.writes.Load(), time.Now(), quietPeriod) {
		return 1
	}
	if r.backlog().live >= bulkBytes && s.writes.quiet(r.Applied.writes.Load(), time.Now(), bulkQuietPeriod) {
		return 1
	}
	next := r.Applied.load().since(s.covers)
	next.size = max(r.Size.Load(), s.covers.data)
	return 2 * float64(next.weight) / float64(s.s.Policy.limit(next))
}

// Release frees the view. hashicorp/raft calls it whether or not Persist ran.
func (s *FSMSnapshot) Release() { s.state.Release() }
