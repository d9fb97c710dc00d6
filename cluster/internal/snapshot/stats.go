package snapshot

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/generic"
)

// Stats describes the newest snapshot, whether taken locally or received from a leader, and the
// entries applied since.
type Stats struct {
	Applied        counters     // total applied by this process
	mu             sync.Mutex   // guards covered, and serializes updates of Size
	covered        totals       // the part of applied that the snapshot covers
	Size           atomic.Int64 // of the snapshot or the data in it, whichever is larger
	file           int64        // size of the snapshot on disk; guarded by mu
	thin           bool         // the snapshot refers to cold files; guarded by mu
	soleLinks      atomic.Int64 // size of the cold files that only the snapshot keeps
	cannotRefer    atomic.Bool  // the last local snapshot had to hold the cold values
	chunks         atomic.Int64 // bytes buffered for incomplete chunked proposals
	lastFinishedAt atomic.Int64 // when the last local snapshot finished, in Unix seconds
	Wants          atomic.Bool
	Writing        atomic.Int32 // snapshots in progress
	written        atomic.Int64 // snapshots completed by this process
	failures       atomic.Int64 // snapshots that this process failed to write
	failing        atomic.Bool  // the latest attempt failed
	began          atomic.Int64 // start of the snapshot in progress in Unix milliseconds, or 0
	lastDuration   atomic.Int64 // duration of the last snapshot in nanoseconds, or 0

	unloadable validationBackoff
}

// counters accumulates applied log volume.
type counters struct {
	Bytes    atomic.Int64 // all entries, as computed by Policy.weight
	logged   atomic.Int64 // size of all entries
	large    atomic.Int64 // size of the entries that consist of large values
	imported atomic.Int64 // size of the large entries that hold steps of an import
	writes   atomic.Int64 // client writes
	changes  atomic.Int64 // those that changed data
	data     atomic.Int64 // size of the data after the last entry
	cold     atomic.Int64 // the part of data that a snapshot would leave in cold files
}

// totals is a point-in-time copy of counters.
type totals struct{ bytes, logged, large, imported, changes, data, cold int64 }

// held returns the data that a snapshot holds in its own file.
func (t totals) held() int64 { return max(0, t.data-t.cold) }

func (w *counters) load() totals {
	return totals{w.Bytes.Load(), w.logged.Load(), w.large.Load(), w.imported.Load(), w.changes.Load(), w.data.Load(), w.cold.Load()}
}

// since describes the entries between earlier and t. It leaves size and chunks zero.
func (t totals) since(earlier totals) logGrowth {
	weight, logged := t.bytes-earlier.bytes, t.logged-earlier.logged
	live := max(0, min(t.held()-earlier.held(), logged))
	return logGrowth{weight: weight, slow: weight - logged, live: live, large: t.large - earlier.large, imported: t.imported - earlier.imported}
}

// countWrites counts the client writes in an entry. A chunked write counts at its last chunk.
func countWrites(b *entry.Batch) (n int64) {
	for i := range b.Proposals {
		p := &b.Proposals[i]
		if p.System {
			if part, is := chunk.Of(p); is && part.Last() {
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

// hasImport reports whether an entry holds a call of RAFT.IMPORT.
func hasImport(b *entry.Batch) bool {
	for i := range b.Proposals {
		for _, c := range b.Proposals[i].Commands {
			if len(c.Args) > 0 && string(c.Args[0]) == generic.NameImport {
				return true
			}
		}
	}
	return false
}

// BytesSinceSnapshot returns the size of the entries applied since the snapshot, as computed by Policy.weight.
func (s *Stats) BytesSinceSnapshot() int64 { return s.sinceSnapshot().weight }

// sinceSnapshot describes the entries applied since the snapshot.
func (s *Stats) sinceSnapshot() logGrowth {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.Applied.load().since(s.covered)
	b.size, b.chunks = s.covered.cost(s.file), s.chunks.Load()
	return b
}

// cost returns the size that the Policy assumes for a snapshot. A thin one counts twice, which halves the bytes that
// snapshots write, because the cold files add writes of their own.
func (t totals) cost(file int64) int64 {
	return min(max(file, t.data), 2*max(file, t.held()))
}

func (s *Stats) isThin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.thin
}

// usage describes the snapshot and the entries since.
func (s *Stats) usage() usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Applied.load()
	return usage{
		file: s.file, fileData: s.covered.held(), data: now.held() + s.chunks.Load(), logged: now.logged - s.covered.logged,
		soleLinks: s.soleLinks.Load(), cold: now.cold,
	}
}

// begin records the start of a snapshot and returns a function that records its end.
func (s *Stats) begin() (end func()) {
	start := time.Now()
	s.began.Store(start.UnixMilli())
	return func() {
		s.lastDuration.Store(int64(time.Since(start)) | 1) // set the low bit, because 0 means no snapshot
		s.began.Store(0)
	}
}

// attempted records the outcome of an attempt to write a snapshot.
func (s *Stats) attempted(err error) {
	if errors.Is(err, raft.ErrNothingNewToSnapshot) || behindMembershipChange(err) {
		return
	}
	s.failing.Store(err != nil)
	if err != nil {
		s.failures.Add(1)
	}
}

// behindMembershipChange reports whether hashicorp/raft put off a snapshot until the state machine reaches a
// committed membership change. That is normal during a replay. The library has no error value for it.
func behindMembershipChange(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), "cannot take snapshot now, wait until the configuration entry")
}

// Info returns the snapshot statistics for INFO.
func (s *Stats) Info(now time.Time) api.Snapshots {
	s.mu.Lock()
	changes := s.Applied.changes.Load() - s.covered.changes
	s.mu.Unlock()
	f := api.Snapshots{Written: s.written.Load(), Writing: -1, Last: -1, Changes: changes, Writes: s.Applied.changes.Load()}
	f.Unloadable, f.Failures, f.Failing = s.unloadable.failed(), s.failures.Load(), s.failing.Load()
	if at := s.began.Load(); at != 0 {
		f.Writing = max(0, now.Sub(time.UnixMilli(at)))
	}
	if took := s.lastDuration.Load(); took != 0 {
		f.Last = time.Duration(took)
	}
	return f
}

// record records a finished snapshot. It is a no-op if a newer snapshot has been installed in the
// meantime. A compressed file understates the cost of writing and loading the state, so Size is at
// least that of the data.
func (s *Stats) record(covered totals, file int64, thin bool) {
	if !thin {
		covered.cold = 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if covered.bytes >= s.covered.bytes {
		s.unloadable.clear()
		s.Size.Store(max(file, covered.data))
		s.covered, s.file, s.thin = covered, file, thin
		s.soleLinks.Store(0)
	}
}

// State returns the state advertised to peers.
func (s *Stats) State() peer.SnapshotState {
	switch {
	case s.Writing.Load() > 0:
		return peer.WritesSnapshot
	case s.Wants.Load():
		return peer.WantsSnapshot
	}
	return peer.NoSnapshot
}

// LastAt returns when the last local snapshot finished, in Unix seconds.
func (s *Stats) LastAt() int64 { return s.lastFinishedAt.Load() }
