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
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Snapshotter schedules and writes this node's snapshots.
type Snapshotter struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	Disk       *disk.Disk
	Divergence Divergence
	Liveness   Liveness
	Peers      Peers
	Stats      *Stats
	// Unarchived returns the index of the oldest entry that the archive may still lack.
	Unarchived func() uint64

	Policy         Policy
	TrailingBytes  int64        // see minTrailingBytes
	writeMu        task.Mutex   // serializes snapshots, since each sets TrailingLogs
	Rebuilding     func() bool  // reports whether a rebuild is running; only the rebuild may snapshot then
	waitingClients atomic.Int32 // number of clients waiting for a snapshot
	sizes          logSizes
	holding        atomic.Bool   // the log has entries that are kept only for a lagging member
	trailing       uint64        // the argument of the last compaction; guarded by writeMu
	revoked        atomic.Bool   // the snapshot in progress was abandoned for a newer state from the leader
	compacting     atomic.Bool   // Write is running
	writingFile    atomic.Int64  // estimated final size of the file being written, or 0
	wake           chan struct{} // makes Run check before the next tick

	captured atomic.Pointer[FSMSnapshot] // the result of Capture, until it is released

	// Owned by Run.
	failedAt     time.Time
	failedInARow int
	failures     logadapter.Dedup
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (s *Snapshotter) Init() {
	s.Policy, s.TrailingBytes, s.writeMu = defaultPolicy, minTrailingBytes, task.NewMutex()
	s.wake = make(chan struct{}, 1)
}

// Run writes a snapshot whenever one is due and no other member is writing its own.
func (s *Snapshotter) Run() {
	idle, before := 0, int64(0)
	for s.Tasks.Ctx.Err() == nil {
		select {
		case <-s.Tasks.Ticker.Next(s.Policy.Tick):
			pending := s.Stats.sinceSnapshot()
			if idle++; pending.weight-before > idleBytes(pending.size+pending.live) || pending.weight < before {
				idle = 0
			}
			before = pending.weight
		case <-s.wake:
			sleep.For(s.Tasks.Ctx, time.Millisecond) // a check that changes nothing wakes Run again
		case <-s.Tasks.Ctx.Done():
			return
		}
		s.releaseHeld()
		s.measureColdFiles()
		s.writeIfDue(idle)
	}
}

// measureColdFiles updates the figures that change while no entry is applied.
func (s *Snapshotter) measureColdFiles() {
	s.countCold()
	if r := s.State.Raft.Load(); r != nil && s.Stats.isThin() {
		s.Stats.soleLinks.Store(r.Snaps.SoleLinkBytes())
	}
}

func (s *Snapshotter) countCold() {
	var cold int64
	if !s.Stats.cannotRefer.Load() {
		cold = s.State.Machine.ColdBytes()
	}
	s.Stats.Applied.cold.Store(cold)
}

// writeIfDue writes a snapshot if the policy or the free space calls for one.
func (s *Snapshotter) writeIfDue(idleTicks int) {
	pending, forSpace := s.Stats.sinceSnapshot(), s.dueForSpace()
	// hashicorp/raft takes no snapshot before it has applied an entry.
	forCold := s.Stats.Applied.logged.Load() > 0 && s.Policy.dueForColdFiles(s.Stats.usage(), idleTicks)
	if !forSpace && !forCold && !s.Policy.due(pending, idleTicks) || !s.Allowed() {
		return
	}
	// A snapshot that should not fit is still attempted, because it may compress well.
	backoff := replica.AdminTimeout
	if forSpace && s.Disk.ClaimForSnapshot() {
		backoff = s.Policy.Tick
	} else if forSpace && !s.Disk.Low() { // a full node must not put off its recovery
		backoff = spaceBackoff(s.failedInARow)
	}
	if !s.Stats.failing.Load() {
		s.failedInARow = 0
	} else if time.Since(s.failedAt) < backoff {
		return
	}
	var err error
	s.Stats.Wants.Store(true)
	if forSpace || s.Policy.urgent(pending) || s.MyTurn() {
		err = s.tryWrite(s.Tasks.Ctx, replica.TrailingLogs)
	}
	s.Stats.Wants.Store(false)
	switch {
	case err == nil:
		s.failures = logadapter.Dedup{}
	case errors.Is(err, errPostponed):
		sleep.For(s.Tasks.Ctx, replica.RetryInterval) // a lack of space would wake Run again at once
	case s.BackingOff(): // already logged by Persist
	case s.Tasks.Ctx.Err() == nil:
		s.failedAt = time.Now()
		s.failedInARow++
		if s.failures.Due(err.Error(), s.failedAt) { // warn only if it persists
			s.Log.Warn("cannot write a snapshot, so the log keeps growing; retrying", "error", err)
		}
	}
}

// Allowed reports whether the node may take automatic snapshots.
func (s *Snapshotter) Allowed() bool {
	return !s.State.Applied.Broken.Load() && s.Divergence.CanSnapshot() && !s.Rebuilding() && !s.BackingOff()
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
// clients wait on it. Voters and learners do not wait for each other.
func (s *Snapshotter) Order() (ids []string) {
	isVoter := !s.State.IsNonvoter(s.State.ID)
	for _, server := range s.State.Servers() {
		if (server.Suffrage == raft.Voter) == isVoter {
			ids = append(ids, string(server.ID))
		}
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
// trailing is 0, a leader keeps entries only for the lagging members that are up or briefly paused.
// Write waits up to AdminTimeout for the state machine to apply a committed membership change.
func (s *Snapshotter) Write(ctx context.Context, trailing uint64) error {
	deadline := time.Now().Add(replica.AdminTimeout)
	for {
		err := s.tryWrite(ctx, trailing)
		if !errors.Is(err, errPostponed) || time.Now().After(deadline) || !sleep.For(ctx, replica.RetryInterval) {
			return err
		}
	}
}

var errPostponed = api.Refusef("snapshot not written: this node has not applied the latest membership change; try again when it has caught up")

// tryWrite is like Write, but returns errPostponed instead of waiting.
func (s *Snapshotter) tryWrite(ctx context.Context, trailing uint64) error {
	r := s.State.Raft.Load()
	if r == nil {
		return nil // no log yet
	}
	done := make(chan error, 1)
	s.Tasks.Go(func() {
		s.writeMu <- struct{}{}
		defer s.writeMu.Unlock()
		s.compacting.Store(true)
		defer s.compacting.Store(false)
		err := r.Reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = math.MaxUint64 }) // compact deletes the entries instead
		if err == nil {
			if err = r.Snapshot().Error(); errors.Is(err, raft.ErrNothingNewToSnapshot) {
				err = s.rewrite(r)
			}
			if s.revoked.Swap(false) {
				err = raft.ErrNothingNewToSnapshot
			}
			s.Stats.attempted(err)
		}
		if err == nil {
			err = s.compact(r, trailing)
		}
		done <- errors.Join(err, r.Reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = replica.TrailingLogs }))
	})
	select {
	case err := <-done:
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		if behindMembershipChange(err) {
			return errPostponed
		}
		return api.Refusef("snapshot not written: %v", err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

var (
	errDiverged  = api.Refusef("snapshot not written: this node has diverged; RAFT.DOCTOR shows how to repair it")
	errLacksKeys = api.Refusef("snapshot not written: this node has lost cold values, and has not been rebuilt yet")
)

// WriteNow takes a snapshot for a waiting client and compacts the log.
func (s *Snapshotter) WriteNow(ctx context.Context) error {
	s.waitingClients.Add(1)
	defer s.waitingClients.Add(-1)
	if s.Disk.Low() {
		s.Disk.Measure()
		s.Disk.ClaimForSnapshot()
	}
	err := s.Write(ctx, 0)
	// The applier normally refuses a snapshot of a diverged state. But if no entry was applied since the start,
	// hashicorp/raft never calls the applier, so check here too.
	if err == nil && !s.Divergence.CanSnapshot() {
		if s.Divergence.LacksKeys() {
			return errLacksKeys
		}
		return errDiverged
	}
	return err
}

// BackingOff reports whether automatic snapshots are suspended after a failed validation.
func (s *Snapshotter) BackingOff() bool { return s.Stats.unloadable.backingOff(time.Now()) }

// AddEntry counts an entry toward the next snapshot. The applier calls it after applying l, which
// decodes to b.
func (s *Snapshotter) AddEntry(l *raft.Log, b *entry.Batch, took time.Duration) {
	size, applied := len(l.Data), &s.Stats.Applied
	marked := s.sizes.add(l.Index, size)
	writes := countWrites(b)
	large := int64(size) >= max(writes, 1)*largeCommand
	if large {
		applied.large.Add(int64(size))
	}
	if large && hasImport(b) {
		applied.imported.Add(int64(size))
	}
	if large || s.Stats.chunks.Load() > 0 {
		buffered, _ := s.State.Machine.PendingChunks()
		s.Stats.chunks.Store(buffered)
	}
	applied.writes.Add(writes)
	applied.changes.Store(s.State.Machine.Changes())
	applied.logged.Add(int64(size))
	applied.data.Store(s.State.Machine.Bytes())
	s.countCold()
	applied.Bytes.Add(s.Policy.weight(size, took))
	if marked {
		s.wakeIfDue()
	}
}

// Restored records that the state was restored from a snapshot of the given size.
func (s *Snapshotter) Restored(size int64, thin bool) {
	s.Stats.Applied.data.Store(s.State.Machine.Bytes())
	s.countCold()
	s.Stats.record(s.Stats.Applied.load(), size, thin)
}

// Capture wraps a view of the state for hashicorp/raft. It must be called from the applier.
func (s *Snapshotter) Capture(view *fsm.Snapshot) *FSMSnapshot {
	snapshot := s.wrap(view)
	s.captured.Store(snapshot)
	return snapshot
}

func (s *Snapshotter) wrap(view *fsm.Snapshot) *FSMSnapshot {
	return &FSMSnapshot{s: s, state: view, covers: s.Stats.Applied.load(), file: s.Stats.usage().nextFile()}
}

// dropCaptured releases a captured view of the state that hashicorp/raft has not begun to persist. Raft cannot begin
// while its main loop is installing a snapshot, so the view would keep the old state alive until the install has ended.
func (s *Snapshotter) dropCaptured() {
	if snapshot := s.captured.Load(); snapshot != nil && !snapshot.claimed.Swap(true) {
		snapshot.Release()
	}
}

// FSMSnapshot is a point-in-time view of the state. It implements raft.FSMSnapshot.
type FSMSnapshot struct {
	s      *Snapshotter
	state  *fsm.Snapshot
	covers totals // applied totals when the snapshot was taken
	file   int64  // estimated size on disk
	writes quietDetector

	claimed  atomic.Bool // set by Persist or dropCaptured, whichever comes first
	released sync.Once
}

// Persist writes the snapshot while the state machine keeps running. It is throttled unless the log
// grows so fast that the next snapshot is nearly due. If validation fails, hashicorp/raft keeps the
// log and the previous snapshot.
func (s *FSMSnapshot) Persist(sink raft.SnapshotSink) error {
	if s.claimed.Swap(true) {
		s.s.revoked.Store(true)
		return errors.Join(fsm.ErrRevoked, sink.Cancel())
	}
	s.s.writingFile.Store(s.file)
	defer s.s.writingFile.Store(0)
	s.s.Stats.Writing.Add(1)
	defer s.s.Stats.Writing.Add(-1)
	defer s.s.Stats.begin()()
	s.state.SinglePass()
	hasCold := s.s.State.Machine.ColdBytes() > 0
	size, thin, err := s.write(sink)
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
	s.s.Stats.cannotRefer.Store(!thin && hasCold)
	s.s.Stats.record(s.covers, size, thin)
	s.s.Stats.written.Add(1)
	s.s.Stats.lastFinishedAt.Store(time.Now().Unix())
	s.s.Log.Log(s.s.Tasks.Ctx, logadapter.Verbose, "snapshot written", "bytes", size) // verbose: there may be thousands a day
	return nil
}

// write writes the state, and leaves the cold values in their files if the sink can keep those.
func (s *FSMSnapshot) write(sink raft.SnapshotSink) (size int64, thin bool, err error) {
	w := throttle.NewWriter(s.s.Tasks.Ctx, sink, s.Urgency)
	if linker, ok := sink.(logstore.Linker); ok {
		return s.state.WriteThin(w, linker.LinkDir())
	}
	size, err = s.state.WriteValidated(w)
	return size, false, err
}

// Urgency returns a value that controls throttling; 1 or more means full speed. It grows with the
// log and reaches 1 halfway to the next snapshot. It is also 1 during a rebuild, since the node
// then serves no clients, when disk space is tight, when a client is waiting for the snapshot while no
// writes arrive, and after a bulk load, which a restart would otherwise have to replay.
func (s *FSMSnapshot) Urgency() float64 {
	if s.s.Rebuilding() || s.s.Disk.Tight() {
		return 1
	}
	r := s.s.Stats
	if s.s.waitingClients.Load() > 0 && s.writes.quiet(r.Applied.writes.Load(), time.Now(), quietPeriod) {
		return 1
	}
	if r.sinceSnapshot().live >= bulkBytes && s.writes.quiet(r.Applied.writes.Load(), time.Now(), bulkQuietPeriod) {
		return 1
	}
	next := r.Applied.load().since(s.covers)
	next.size = max(r.sinceSnapshot().size, s.covers.cost(0))
	return 2 * float64(next.weight) / float64(min(s.s.Policy.limit(next), s.s.logLimit()))
}

// Release frees the view. hashicorp/raft calls it whether or not Persist ran.
func (s *FSMSnapshot) Release() {
	s.s.captured.CompareAndSwap(s, nil)
	s.released.Do(s.state.Release)
}
