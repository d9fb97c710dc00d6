package logstore

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// EntryID identifies a Raft log entry.
type EntryID struct{ Index, Term uint64 }

// ReconciledLog keeps a log consistent with the newest snapshot. When an installed snapshot
// supersedes uncommitted entries on a follower, hashicorp/raft keeps using those entries;
// ReconciledLog hides and eventually removes them. See "Reconciling log and snapshot" in DESIGN.md.
// It is safe for concurrent use.
type ReconciledLog struct {
	Store
	snaps *Snapshots

	base atomic.Pointer[EntryID] // last entry of the snapshot that the state was restored from; never nil
	// conflict is the snapshot's last index if the log conflicts with the snapshot, and 0
	// otherwise. In a conflicting log, entries up to that index may differ from the committed
	// history, and all later entries certainly differ.
	conflict atomic.Uint64
	mu       sync.Mutex // serializes changes to conflict

	compacted atomic.Uint64 // the entries up to this index are in a snapshot, and no longer in the log
}

// Reconcile wraps logs at startup, emptying the log if it conflicts with the newest snapshot. Call
// Verify first.
func Reconcile(logs Store, snaps *Snapshots) (*ReconciledLog, error) {
	r := &ReconciledLog{Store: logs, snaps: snaps}
	if err := r.SnapshotInstalled(); err != nil {
		return nil, err
	}
	if err := r.dropConflicting(); err != nil {
		return nil, err
	}
	return r, r.recordCompaction()
}

// SnapshotInstalled must be called after the state machine is restored from the newest snapshot and
// before Restore returns to hashicorp/raft.
func (r *ReconciledLog) SnapshotInstalled() error {
	metas, err := r.snaps.List()
	if err != nil {
		return err
	}
	at := EntryID{}
	if len(metas) > 0 {
		at = EntryID{metas[0].Index, metas[0].Term}
	}
	matches, err := matchesSnapshot(r.Store, at)
	if err != nil {
		return err
	}
	conflict := at.Index
	if matches {
		conflict = 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conflict.Store(conflict)
	r.base.Store(&at)
	if first, err := r.Store.FirstIndex(); err == nil && (first == 0 || !matches) {
		r.compacted.Store(at.Index)
	}
	return nil
}

// EachAfterSnapshot is Store.Each for a stopped node whose newest snapshot ends at the given entry.
// If the log conflicts with the snapshot, fn is never called.
func EachAfterSnapshot(logs Store, snapshot EntryID, fn func(*raft.Log) error) error {
	if matches, err := matchesSnapshot(logs, snapshot); err != nil || !matches {
		return err
	}
	return logs.Each(snapshot.Index, fn)
}

// matchesSnapshot reports whether the log shares the snapshot's history: it is empty, contains the
// snapshot's last entry, or starts after that entry.
func matchesSnapshot(logs Store, snapshot EntryID) (bool, error) {
	first, err := logs.FirstIndex()
	if err != nil || first == 0 || snapshot.Index == 0 {
		return err == nil, err
	}
	var e raft.Log
	if first > snapshot.Index {
		err = logs.GetLog(first, &e)
		return err == nil && e.Term >= snapshot.Term, err // terms never decrease
	}
	err = logs.GetLog(snapshot.Index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil // the log ends before the snapshot does
	}
	return err == nil && e.Term == snapshot.Term, err
}

// AdjustRequest rewrites an incoming request to work around three hashicorp/raft bugs. It must be
// called on every request before hashicorp/raft sees it.
func (r *ReconciledLog) AdjustRequest(req *raft.AppendEntriesRequest) {
	// hashicorp/raft applies everything up to the leader's commit index, but local entries beyond
	// this request may differ from the leader's.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	if base := *r.base.Load(); base.Index > 0 && base == (EntryID{req.PrevLogEntry, req.PrevLogTerm}) {
		// The snapshot includes the previous entry, so skip the consistency check. hashicorp/raft
		// would compare against a superseded or missing entry.
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
	if compacted := r.compacted.Load(); compacted > 0 && req.PrevLogEntry <= compacted {
		// hashicorp/raft rejects a request that starts before the log does, and the leader would move back forever.
		// Skipping compacted entries is safe: they are committed, and package history has already refused any leader
		// whose committed entries differ.
		for len(req.Entries) > 0 && req.Entries[0].Index <= compacted {
			req.Entries = req.Entries[1:]
		}
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
}

// recordCompaction updates compacted from the start of the log.
func (r *ReconciledLog) recordCompaction() error {
	first, err := r.Store.FirstIndex()
	if err == nil && first > 0 {
		r.compacted.Store(first - 1)
	}
	return err
}

// Base returns the last entry of the snapshot that the state was restored from, or zero.
func (r *ReconciledLog) Base() EntryID { return *r.base.Load() }

// Conflicts reports whether the newest snapshot has superseded the whole log.
func (r *ReconciledLog) Conflicts() bool { return r.conflict.Load() > 0 }

// GetLog hides entries that the snapshot has superseded, so that they are never replicated.
func (r *ReconciledLog) GetLog(index uint64, log *raft.Log) error {
	if index <= r.conflict.Load() {
		return raft.ErrLogNotFound
	}
	return r.Store.GetLog(index, log)
}

// StoreLog implements raft.LogStore.
func (r *ReconciledLog) StoreLog(log *raft.Log) error { return r.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends entries, first emptying the log if it conflicts with the snapshot.
func (r *ReconciledLog) StoreLogs(logs []*raft.Log) error {
	if r.conflict.Load() > 0 {
		if err := r.dropConflicting(); err != nil {
			return err
		}
	}
	return r.Store.StoreLogs(logs)
}

// StoresEarly implements EarlyStore.
func (r *ReconciledLog) StoresEarly() bool {
	e, ok := r.Store.(EarlyStore)
	return ok && e.StoresEarly()
}

// StoreLogsEarly implements EarlyStore.
func (r *ReconciledLog) StoreLogsEarly(logs []*raft.Log, started func()) error {
	if r.conflict.Load() > 0 {
		return r.StoreLogs(logs)
	}
	return r.Store.(EarlyStore).StoreLogsEarly(logs, started)
}

// DeleteRange implements raft.LogStore. A conflicting log is deleted entirely or not at all,
// because a partial deletion could remove the evidence of the conflict.
func (r *ReconciledLog) DeleteRange(from, to uint64) error {
	if r.conflict.Load() == 0 {
		if err := r.Store.DeleteRange(from, to); err != nil {
			return err
		}
		return r.recordCompaction()
	}
	if last, err := r.Store.LastIndex(); err != nil || to < last {
		return err
	}
	return r.dropConflicting()
}

// dropConflicting empties the log if it conflicts with the snapshot.
func (r *ReconciledLog) dropConflicting() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conflict.Load() == 0 {
		return nil
	}
	first, err := r.Store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := r.Store.LastIndex()
	if err != nil {
		return err
	}
	if err := r.Store.DeleteRange(first, last); err != nil {
		return err
	}
	r.conflict.Store(0)
	return nil
}
