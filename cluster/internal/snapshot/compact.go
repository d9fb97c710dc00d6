package snapshot

import (
	"context"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// The entries that a snapshot covers are kept only within the newest minTrailingBytes of the log,
	// or the state's size divided by trailingDivisor if that is more.
	minTrailingBytes = 64 << 20
	trailingDivisor  = 16
	// maxAbsence is how long a leader keeps entries for a member that does not respond. It covers a
	// restart.
	maxAbsence = 2 * time.Minute
	// maxPause takes the place of maxAbsence after a requested snapshot. For that long, a follower can still learn the
	// outcomes of the writes that it has forwarded.
	maxPause = replica.OutcomeTimeout
)

// compact deletes the log entries that the newest snapshot covers, except those among the newest
// trailing entries and those that a lagging member or the archive needs. It then deletes the older snapshot, unless
// that is small and offline recovery could replay the log from it. The caller must hold writeMu.
//
// The snapshot's last entry always stays. hashicorp/raft does not consult the snapshot for that
// entry's term, so a follower that lacked the entry but had later uncommitted ones would reject a
// new leader forever.
func (s *Snapshotter) compact(r *replica.RaftNode, trailing uint64) error {
	size, last := s.Stats.Size.Load(), r.LastIndex()
	allowance, scarce := s.trailingAllowance(), s.scarce()
	keep := max(last-min(last, trailing)+1, s.sizes.within(min(max(s.TrailingBytes, size/trailingDivisor), allowance)))
	keep = min(keep, max(s.Unarchived(), s.sizes.within(allowance))) // the archive limits its own lag
	if scarce {                                                      // also drops the entries from before a restart, whose sizes are unknown
		keep = last
	}
	keep = min(keep, r.SnapshotIndex())
	needed := keep
	if r.State() == raft.Leader {
		slowest := s.slowestRecentMember
		if trailing == 0 {
			slowest = s.slowestLiveMember
		}
		// Beyond the size of the state, sending a snapshot is cheaper than sending the log.
		needed = min(keep, max(slowest(), s.sizes.within(min(max(s.TrailingBytes, size), allowance))))
	}
	s.holding.Store(needed < keep)
	s.trailing = trailing
	first, err := r.Compact(needed)
	if err != nil {
		return err
	}
	s.sizes.forget(first)
	if scarce || size > min(s.TrailingBytes, allowance) {
		r.Snaps.Prune(math.MaxUint64)
	} else if first > 0 {
		r.Snaps.Prune(first - 1)
	}
	if s.Disk.Headroom() < ampleHeadroom {
		r.Logs.FinishDeletes()
		r.Snaps.FinishDeletes()
		s.Disk.Measure()
	}
	return nil
}

// releaseHeld deletes entries that were kept only for a lagging member, once it no longer needs them.
// If disk space is scarce, it deletes all that the newest snapshot has replaced.
func (s *Snapshotter) releaseHeld() {
	r := s.State.Raft.Load()
	if r == nil || !s.holding.Load() && !s.scarce() || s.writeMu.Lock(s.Tasks.Ctx) != nil {
		return
	}
	defer s.writeMu.Unlock()
	trailing := uint64(replica.TrailingLogs)
	if s.holding.Load() {
		trailing = s.trailing
	}
	if err := s.compact(r, trailing); err != nil {
		s.Log.Debug("cannot compact the log", "error", err)
	}
}

// slowestRecentMember returns the lowest last log index among the other members that responded within maxAbsence.
func (s *Snapshotter) slowestRecentMember() uint64 {
	lowest := uint64(math.MaxUint64)
	for _, server := range s.State.Servers() {
		if id := string(server.ID); id != s.State.ID {
			if heard := s.Liveness.Status(id).Heard; heard.Ago < maxAbsence {
				lowest = min(lowest, heard.Index)
			}
		}
	}
	return lowest
}

// slowestLiveMember returns the lowest last log index among the other members that are up, or have been silent for less
// than maxPause. It polls them, because their cached indexes would hold back entries even if no member lagged.
func (s *Snapshotter) slowestLiveMember() uint64 {
	var ids []string
	for _, server := range s.State.Servers() {
		if id := string(server.ID); id != s.State.ID && s.Liveness.Status(id).Heard.Ago < maxPause {
			ids = append(ids, id)
		}
	}
	ctx, cancel := context.WithTimeout(s.Tasks.Ctx, peer.PollTimeout)
	defer cancel()
	progress, errs := s.Peers.FetchAll(ctx, ids)
	lowest := uint64(math.MaxUint64)
	for i, id := range ids {
		if errs[i] == nil {
			lowest = min(lowest, progress[i].Last)
		} else if mayBePaused(errs[i]) {
			lowest = min(lowest, s.Liveness.Status(id).Heard.Index)
		}
	}
	return lowest
}

// mayBePaused reports whether a member whose poll has failed with err may still be running. The transport closes a
// connection that hangs, so only the next poll tells that from a crash.
func mayBePaused(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout() || errors.Is(err, transport.ErrConnLost)
}

// markInterval is the resolution of logSizes, in bytes.
const markInterval = 256 << 10

// logSizes maps log indexes to byte offsets, for the entries that this process has applied.
type logSizes struct {
	total, marked int64 // bytes applied, and the offset of the last mark; owned by the applier

	mu    sync.Mutex
	marks []mark // oldest first; guarded by mu
}

// mark is the offset at which an entry ends.
type mark struct {
	index  uint64
	offset int64
}

// add records an applied entry, and reports whether it set a mark.
func (l *logSizes) add(index uint64, size int) bool {
	if l.total += int64(size); l.total-l.marked < markInterval {
		return false
	}
	l.marked = l.total
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks = append(l.marks, mark{index, l.total})
	return true
}

// within returns the index at which the newest bytes of the log start, or 0 if the log is not known
// to be that long.
func (l *logSizes) within(bytes int64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range slices.Backward(l.marks) {
		if l.marks[len(l.marks)-1].offset-m.offset >= bytes {
			return m.index + 1
		}
	}
	return 0
}

// forget drops the marks of deleted entries. first is the first index in the log.
func (l *logSizes) forget(first uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks = slices.DeleteFunc(l.marks, func(m mark) bool { return m.index+1 < first })
}
