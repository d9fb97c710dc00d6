package logstore

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Place is a position in Raft's log. Index and term together identify an entry.
type Place struct{ Index, Term uint64 }

// Joint is the log as the library must see it after a snapshot was installed. A follower's
// log may hold entries that were never committed. If a snapshot replaces them, the library
// still counts them, which Joint corrects (DESIGN.md, "Where log and snapshot meet"). Safe
// for concurrent use.
type Joint struct {
	Store
	snaps *Snapshots

	base atomic.Pointer[Place] // the last entry of the snapshot that the state came from; never nil
	// void is 0 if the log leads to that snapshot. Otherwise it is the snapshot's last
	// index: the log's entries up to there may be of another history, and all later ones
	// are.
	void atomic.Uint64
	mu   sync.Mutex // held while void changes
}

// Join joins the log and the newest snapshot when a node starts. It empties a log that does
// not belong to the snapshot's history. Call Verify first.
func Join(logs Store, snaps *Snapshots) (*Joint, error) {
	j := &Joint{Store: logs, snaps: snaps}
	if err := j.Installed(); err != nil {
		return nil, err
	}
	return j, j.drop()
}

// Installed must be called after the state was restored from the newest snapshot, and before
// the library is told so.
func (j *Joint) Installed() error {
	metas, err := j.snaps.List()
	if err != nil {
		return err
	}
	at := Place{}
	if len(metas) > 0 {
		at = Place{metas[0].Index, metas[0].Term}
	}
	leads, err := leadsTo(j.Store, at)
	if err != nil {
		return err
	}
	void := at.Index
	if leads {
		void = 0
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.void.Store(void)
	j.base.Store(&at)
	return nil
}

// EachBeside is Store.Each for a stopped node whose newest snapshot ends at that place.
// If the log belongs to another history than the snapshot, its entries do not count, and
// fn is never called.
func EachBeside(logs Store, snapshot Place, fn func(*raft.Log) error) error {
	if leads, err := leadsTo(logs, snapshot); err != nil || !leads {
		return err
	}
	return logs.Each(snapshot.Index, fn)
}

// leadsTo reports whether a log belongs to the same history as a snapshot: it has the
// snapshot's last entry, or begins right after it. An empty log fits any snapshot.
func leadsTo(logs Store, snapshot Place) (bool, error) {
	first, err := logs.FirstIndex()
	if err != nil || first == 0 || snapshot.Index == 0 {
		return err == nil, err
	}
	var e raft.Log
	if first > snapshot.Index {
		err = logs.GetLog(first, &e)
		return err == nil && e.Term >= snapshot.Term, err // terms never fall
	}
	err = logs.GetLog(snapshot.Index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil // the log ends before the snapshot does
	}
	return err == nil && e.Term == snapshot.Term, err
}

// Fit changes a leader's request so that the library handles it correctly. It must see each
// request before the library does.
func (j *Joint) Fit(req *raft.AppendEntriesRequest) {
	// The library applies everything up to the leader's commit index. But the log's entries
	// after those in this request may be of another history.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	if base := *j.base.Load(); base.Index > 0 && base == (Place{req.PrevLogEntry, req.PrevLogTerm}) {
		// The state includes that entry, so there is nothing to compare. The library would
		// compare it with an entry that the snapshot has replaced, or with none.
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
}

// GetLog does not return entries that the snapshot has replaced. They must not be sent to
// other nodes.
func (j *Joint) GetLog(index uint64, log *raft.Log) error {
	if index <= j.void.Load() {
		return raft.ErrLogNotFound
	}
	return j.Store.GetLog(index, log)
}

// StoreLog stores one entry; see StoreLogs.
func (j *Joint) StoreLog(log *raft.Log) error { return j.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends entries to the log, or begins it anew after the snapshot that
// replaced it.
func (j *Joint) StoreLogs(logs []*raft.Log) error {
	if j.void.Load() > 0 {
		if err := j.drop(); err != nil {
			return err
		}
	}
	return j.Store.StoreLogs(logs)
}

// StoresEarly implements Early.
func (j *Joint) StoresEarly() bool {
	e, ok := j.Store.(Early)
	return ok && e.StoresEarly()
}

// StoreLogsEarly implements Early.
func (j *Joint) StoreLogsEarly(logs []*raft.Log, begun func()) error {
	if j.void.Load() > 0 {
		return j.StoreLogs(logs)
	}
	return j.Store.(Early).StoreLogsEarly(logs, begun)
}

// DeleteRange removes entries. If the log does not lead to the snapshot, DeleteRange
// removes all entries at once, or none yet. What is left must still show that the log
// does not fit.
func (j *Joint) DeleteRange(from, to uint64) error {
	if j.void.Load() == 0 {
		return j.Store.DeleteRange(from, to)
	}
	if last, err := j.Store.LastIndex(); err != nil || to < last {
		return err
	}
	return j.drop()
}

// drop empties a log that does not lead to the snapshot.
func (j *Joint) drop() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.void.Load() == 0 {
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
	j.void.Store(0)
	return nil
}
