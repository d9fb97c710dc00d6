package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/pace"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// snapshotter schedules and writes this node's snapshots.
type snapshotter struct {
	*core
	diverged *diverged
	peers    *peers
	recent   *recent

	cadence    pace.Cadence
	cutting    turn                       // serializes snapshots, since each sets TrailingLogs
	rebuilding atomic.Pointer[rebuildJob] // reports whether a rebuild is running; only the rebuild may snapshot then
	awaited    atomic.Int32               // number of clients waiting for a snapshot
}

// run writes a snapshot whenever one is due and no other member is writing its own.
func (s *snapshotter) watch() {
	idle, before := 0, int64(0)
	var c logadapter.Complaint
	for s.ctx.Err() == nil {
		s.cfg.Ticker.Await(s.ctx, s.cadence.Tick)
		behind, size := s.recent.since(), s.recent.size.Load()
		if idle++; behind-before > pace.Trickle || behind < before {
			idle = 0
		}
		before = behind
		if !s.cadence.Due(behind, size, idle) || s.applied.broken.Load() || !s.diverged.keeps() || s.rebuilding.Load() != nil {
			continue
		}
		if s.recent.unloadable.backingOff(time.Now()) {
			continue
		}
		var err error
		s.recent.wants.Store(true)
		if s.cadence.Pressing(behind, size) || s.myTurn() {
			err = s.write(s.ctx, trailingLogs)
		}
		s.recent.wants.Store(false) // before the backoff, so peers do not wait for this node
		switch {
		case err == nil:
			c = logadapter.Complaint{}
		case s.recent.unloadable.backingOff(time.Now()): // already logged by Persist
		case s.ctx.Err() == nil:
			if c.Due(err.Error(), time.Now()) { // warn only if it persists; a configuration change may be in progress
				s.log.Warn("cannot write a snapshot, so the log keeps growing; trying again", "error", err)
			}
			pause(s.ctx, adminWait)
		}
	}
}

// myTurn reports whether no other member is writing a snapshot or is ahead in line. This node
// advertises its intent first, so of two concurrent contenders at least one sees the other.
func (s *snapshotter) myTurn() bool {
	ctx, cancel := context.WithTimeout(s.ctx, livenessAsk)
	defer cancel()
	var wg sync.WaitGroup
	var taken atomic.Bool
	order := s.order()
	mine := slices.Index(order, s.cfg.NodeID)
	for i, id := range order {
		if i == mine {
			continue
		}
		wg.Go(func() {
			p, err := s.peers.askProgress(ctx, id) // unresponsive members are ignored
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
	for _, server := range s.servers() {
		ids = append(ids, string(server.ID))
	}
	slices.Sort(ids)
	if r := s.raft.Load(); r != nil {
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
	r := s.raft.Load()
	if r == nil {
		return nil // no log yet
	}
	done := make(chan error, 1)
	s.wg.Go(func() {
		s.cutting <- struct{}{}
		defer s.cutting.unlock()
		conf := r.ReloadableConfig()
		if conf.TrailingLogs = trailing; trailing == 0 {
			conf.TrailingLogs = math.MaxUint64 // Compact deletes the entries instead
		}
		err := r.ReloadConfig(conf)
		if err == nil {
			err = r.Snapshot().Error()
		}
		if err == nil && trailing == 0 {
			err = r.cut()
		}
		conf.TrailingLogs = trailingLogs
		done <- errors.Join(err, r.ReloadConfig(conf))
	})
	select {
	case err := <-done:
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return refusedf("snapshot not written: %v", err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fsmSnapshot is a point-in-time view of the state. It implements raft.FSMSnapshot.
type snapshot struct {
	s      *snapshotter
	state  *fsm.Snapshot
	covers extent // applied totals when the snapshot was taken
	lull   pace.Lull
}

// Persist writes the snapshot while the state machine keeps running. It is throttled unless the log
// grows so fast that the next snapshot is nearly due. If validation fails, hashicorp/raft keeps the
// log and the previous snapshot.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	s.s.recent.writing.Add(1)
	defer s.s.recent.writing.Add(-1)
	defer s.s.recent.begin()()
	s.state.Once()
	size, err := s.state.WriteValidated(throttle.NewWriter(s.s.ctx, sink, s.haste))
	if errors.Is(err, fsm.ErrUnloadable) {
		s.s.log.Error("snapshot failed validation and was discarded; no data is lost, but the log grows until a snapshot succeeds. "+
			"This is a bug in raftkv: please report it. If the error names a key, rewrite or delete that key and run RAFT.SNAPSHOT",
			"index", s.state.Position().Index, "error", err, "retry_in", s.s.recent.unloadable.fail(time.Now()))
	}
	if err != nil {
		sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.s.recent.note(s.covers, size)
	s.s.recent.written.Add(1)
	s.s.recent.at.Store(time.Now().Unix())
	s.s.log.Log(s.s.ctx, logadapter.Verbose, "snapshot written", "bytes", size) // verbose: there may be thousands a day
	return nil
}

// urgency controls throttling; 1 or more means full speed. It grows with the log and reaches 1
// halfway to the next snapshot. It is also 1 during a rebuild, when the node serves no clients, and
// while a client waits for the snapshot and there are no writes.
func (s *snapshot) haste() float64 {
	if s.s.rebuilding.Load() != nil {
		return 1
	}
	r := s.s.recent
	if s.s.awaited.Load() > 0 && s.lull.Lasts(r.applied.writes.Load(), time.Now()) {
		return 1
	}
	return 2 * float64(r.applied.bytes.Load()-s.covers.bytes) / float64(s.s.cadence.Enough(r.size.Load()))
}

// Release frees the view. hashicorp/raft calls it whether or not Persist ran.
func (s *snapshot) Release() { s.state.Release() }

// snapshotState lets members stagger their snapshots, which fall due at about the same time and
// often share a disk.
type snapshotState int32

const (
	noSnapshot    snapshotState = iota
	wantsSnapshot               // a snapshot is due and the node is polling its peers
	writesSnapshot
)

// snapshotStats describes the newest snapshot, local or installed, and the entries applied since.
type recent struct {
	applied work       // total applied by this process
	mu      sync.Mutex // serializes updates of covered and size
	covered work       // the part of applied that the snapshot covers
	size    atomic.Int64
	at      atomic.Int64 // when the last local snapshot finished, in Unix seconds
	wants   atomic.Bool
	writing atomic.Int32 // snapshots in progress
	written atomic.Int64 // snapshots completed by this process
	began   atomic.Int64 // start of the snapshot in progress in Unix milliseconds, or 0
	took    atomic.Int64 // duration of the last snapshot in nanoseconds, or 0

	unloadable unloadable
}

// counters accumulates applied log volume.
type work struct{ bytes, writes atomic.Int64 }

// totals is a reading of counters.
type extent struct{ bytes, writes int64 }

func (w *work) now() extent { return extent{w.bytes.Load(), w.writes.Load()} }

// countWrites counts the client writes in an entry. A chunked write counts at its last chunk.
func writesIn(b *entry.Batch) (n int64) {
	for i := range b.Proposals {
		p := &b.Proposals[i]
		if p.System {
			if piece, is := chunk.Of(p); is && piece.Last() {
				n++
			}
			continue
		}
		for j := range p.Commands {
			if !p.Commands[j].Read {
				n++
			}
		}
	}
	return n
}

// since returns the weighted bytes applied since the snapshot.
func (r *recent) since() int64 { return r.applied.bytes.Load() - r.covered.bytes.Load() }

// begin records the start of a snapshot and returns a function that records its end.
func (r *recent) begin() (end func()) {
	start := time.Now()
	r.began.Store(start.UnixMilli())
	return func() {
		r.took.Store(int64(time.Since(start)) | 1) // never 0
		r.began.Store(0)
	}
}

// info returns the snapshot statistics for INFO.
func (r *recent) figures(now time.Time) api.Snapshots {
	f := api.Snapshots{Written: r.written.Load(), Writing: -1, Last: -1, Changes: r.applied.writes.Load() - r.covered.writes.Load()}
	f.Unloadable = r.unloadable.failed()
	if at := r.began.Load(); at != 0 {
		f.Writing = max(0, now.Sub(time.UnixMilli(at)))
	}
	if took := r.took.Load(); took != 0 {
		f.Last = time.Duration(took)
	}
	return f
}

// record records a finished snapshot. It is a no-op if a newer snapshot has been installed in the
// meantime.
func (r *recent) note(covered extent, size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if covered.bytes >= r.covered.bytes.Load() {
		r.unloadable.clear()
		r.size.Store(size)
		r.covered.bytes.Store(covered.bytes)
		r.covered.writes.Store(covered.writes)
	}
}

// state returns the state advertised to peers.
func (r *recent) state() snapshotState {
	switch {
	case r.writing.Load() > 0:
		return writesSnapshot
	case r.wants.Load():
		return wantsSnapshot
	}
	return noSnapshot
}
