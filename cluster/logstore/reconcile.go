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
	// otherwise. Entries up to that index may belong to a divergent history; later entries
	// certainly do.
	conflict atomic.Uint64
	mu       sync.Mutex // serializes changes to conflict
}

// Reconcile wraps logs at startup, emptying the log if it conflicts with the newest snapshot. Call
// Verify first.
func Reconcile(logs Store, snaps *Snapshots) (*ReconciledLog, error) {
	j := &ReconciledLog{Store: logs, snaps: snaps}
	if err := j.SnapshotInstalled(); err != nil {
		return nil, err
	}
	return j, j.dropConflicting()
}

// SnapshotInstalled must be called after the state machine is restored from the newest snapshot and
// before Restore returns to hashicorp/raft.
func (j *ReconciledLog) SnapshotInstalled() error {
	metas, err := j.snaps.List()
	if err != nil {
		return err
	}
	at := EntryID{}
	if len(metas) > 0 {
		at = EntryID{metas[0].Index, metas[0].Term}
	}
	matches, err := matchesSnapshot(j.Store, at)
	if err != nil {
		return err
	}
	conflict := at.Index
	if matches {
		conflict = 0
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.conflict.Store(conflict)
	j.base.Store(&at)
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

// AdjustRequest rewrites an incoming request to work around two hashicorp/raft bugs. It must be
// called on every request before hashicorp/raft sees it.
func (j *ReconciledLog) AdjustRequest(req *raft.AppendEntriesRequest) {
	// hashicorp/raft applies everything up to the leader's commit index, but local entries beyond
	// this request may be divergent.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	if base := *j.base.Load(); base.Index > 0 && base == (EntryID{req.PrevLogEntry, req.PrevLogTerm}) {
		// The snapshot includes the previous entry, so skip the consistency check. hashicorp/raft
		// would compare against a superseded or missing entry.
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
}

// GetLog hides entries that the snapshot has superseded, so that they are never replicated.
func (j *ReconciledLog) GetLog(index uint64, log *raft.Log) error {
	if index <= j.conflict.Load() {
		return raft.ErrLogNotFound
	}
	return j.Store.GetLog(index, log)
}

// StoreLog implements raft.LogStore.
func (j *ReconciledLog) StoreLog(log *raft.Log) error { return j.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends entries, first emptying the log if it conflicts with the snapshot.
func (j *ReconciledLog) StoreLogs(logs []*raft.Log) error {
	if j.conflict.Load() > 0 {
		if err := j.dropConflicting(); err != nil {
			return err
		}
	}
	return j.Store.StoreLogs(logs)
}

// StoresEarly implements EarlyStore.
func (j *ReconciledLog) StoresEarly() bool {
	e, ok := j.Store.(EarlyStore)
	return ok && e.StoresEarly()
}

// StoreLogsEarly implements EarlyStore.
func (j *ReconciledLog) StoreLogsEarly(logs []*raft.Log, started func()) error {
	if j.conflict.Load() > 0 {
		return j.StoreLogs(logs)
	}
	return j.Store.(EarlyStore).StoreLogsEarly(logs, started)
}

// DeleteRange implements raft.LogStore. A conflicting log is deleted entirely or not at all,
// because a partial deletion could remove the evidence of the conflict.
func (j *ReconciledLog) DeleteRange(from, to uint64) error {
	if j.conflict.Load() == 0 {
		return j.Store.DeleteRange(from, to)
	}
	if last, err := j.Store.LastIndex(); err != nil || to < last {
		return err
	}
	return j.dropConflicting()
}

// dropConflicting empties the log if it conflicts with the snapshot.
func (j *ReconciledLog) dropConflicting() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.conflict.Load() == 0 {
		return nil
	}
	first, err := j.Store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := j.Store.LastIndex()
	if err != nil {
		return err
	}
	if err := j.Store.DeleteRange(first, last); err != nil {
		return err
	}
	j.conflict.Store(0)
	return nil
}
