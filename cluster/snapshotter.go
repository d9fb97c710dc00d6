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

// snapshotter writes snapshots of this node's state when they are due.
type snapshotter struct {
	*core
	diverged *diverged
	peers    *peers
	recent   *recent

	cadence    pace.Cadence
	cutting    turn                       // one snapshot at a time, with its own TrailingLogs
	rebuilding atomic.Pointer[rebuildJob] // the rebuild of this node's state; until it ends, only it may write snapshots
	awaited    atomic.Int32               // how many clients wait for a snapshot
}

// watch writes a snapshot whenever one is due and no other member is writing one.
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
		s.recent.wants.Store(false) // before the pause, so that the others need not wait for it
		switch {
		case err == nil:
			c = logadapter.Complaint{}
		case s.recent.unloadable.backingOff(time.Now()): // Persist has logged it
		case s.ctx.Err() == nil:
			if c.Due(err.Error(), time.Now()) { // not at once: a change of members may be in the way
				s.log.Warn("cannot write a snapshot, so the log keeps growing; trying again", "error", err)
			}
			pause(s.ctx, adminWait)
		}
	}
}

// myTurn asks the other members whether they write snapshots. This node has already
// announced that it wants to write one, so if two want to at the same time, at least one
// sees the other.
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
			p, err := s.peers.askProgress(ctx, id) // a member that does not answer does not count
			if err == nil && (p.Snapshot == writesSnapshot || p.Snapshot == wantsSnapshot && i < mine) {
				taken.Store(true)
			}
		})
	}
	wg.Wait()
	return !taken.Load()
}

// order returns the order in which members write snapshots if they want to at the same time.
// The leader is last, because clients wait for it.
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

// write writes a snapshot and leaves trailing entries before it in the log. With 0 it
// removes all but the last entry that the snapshot covers. That one stays because Raft
// does not look into the snapshot for its term: a follower without it, but with later
// entries that were never committed, would refuse the new leader's entries for ever.
func (s *snapshotter) write(ctx context.Context, trailing uint64) error {
	r := s.raft.Load()
	if r == nil {
		return nil // nothing was ever written
	}
	done := make(chan error, 1)
	s.wg.Go(func() {
		s.cutting <- struct{}{}
		defer s.cutting.unlock()
		conf := r.ReloadableConfig()
		if conf.TrailingLogs = trailing; trailing == 0 {
			conf.TrailingLogs = math.MaxUint64 // cut removes the entries below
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

// snapshot is the state at one point in time, on its way to disk.
type snapshot struct {
	s      *snapshotter
	state  *fsm.Snapshot
	covers extent // what had been applied when it was taken
	lull   pace.Lull
}

// Persist writes the snapshot while the Machine continues to work. It writes slowly,
// unless the log grows so fast that the next snapshot would soon be due. It fails if the
// snapshot would not load, and hashicorp/raft then keeps the log and the previous snapshot.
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
	s.s.log.Log(s.s.ctx, logadapter.Verbose, "snapshot written", "bytes", size) // there may be thousands a day
	return nil
}

// haste grows with the log. It is 1 once half of what makes the next snapshot due has
// been written. It is also 1 while this node is being rebuilt: a diverged node serves
// nobody until its new state is on disk. And it is 1 while a client waits for a snapshot
// and none writes.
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

// Release frees the state. The library calls it after Persist, or instead of it.
func (s *snapshot) Release() { s.state.Release() }

// snapshotState is what the members tell each other so that they take turns. Their
// snapshots are due at about the same time, and they often share a disk.
type snapshotState int32

const (
	noSnapshot    snapshotState = iota
	wantsSnapshot               // it is due, and this node asks the others
	writesSnapshot
)

// recent is what a node knows about its newest snapshot, which may come from a leader,
// and about the entries after it.
type recent struct {
	applied work       // what this process has applied
	mu      sync.Mutex // held while covered and size are changed
	covered work       // how much of that is in the snapshot
	size    atomic.Int64
	at      atomic.Int64 // when this node finished its own last snapshot, in Unix seconds
	wants   atomic.Bool
	writing atomic.Int32 // how many snapshots are being written
	written atomic.Int64 // how many were, by this process
	began   atomic.Int64 // when the one that is being written was begun, in Unix milliseconds; 0: none is
	took    atomic.Int64 // nanoseconds for the last one, 0 if there was none

	unloadable unloadable
}

// work is an amount of log entries that grows.
type work struct{ bytes, writes atomic.Int64 }

// extent is work at one moment.
type extent struct{ bytes, writes int64 }

func (w *work) now() extent { return extent{w.bytes.Load(), w.writes.Load()} }

// writesIn counts the clients' writes in an entry. One that came in pieces counts with its last.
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

// since returns how many bytes were applied after the snapshot (see pace.Cadence.Weight).
func (r *recent) since() int64 { return r.applied.bytes.Load() - r.covered.bytes.Load() }

// begin notes that a snapshot is being written; the result notes its end.
func (r *recent) begin() (end func()) {
	start := time.Now()
	r.began.Store(start.UnixMilli())
	return func() {
		r.took.Store(int64(time.Since(start)) | 1) // never 0
		r.began.Store(0)
	}
}

// figures are what INFO tells of the snapshots.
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

// note records a snapshot of that size, which covers that part of what was applied. It does
// nothing if a newer snapshot came from a leader meanwhile.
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

// state returns what other members are told.
func (r *recent) state() snapshotState {
	switch {
	case r.writing.Load() > 0:
		return writesSnapshot
	case r.wants.Load():
		return wantsSnapshot
	}
	return noSnapshot
}
