// Package history keeps two histories of one cluster apart. They arise when a majority of the voters is rolled back to
// older data directories, and commits new entries at indexes that another node has already committed.
//
// A Tracker records which term each index of the local log belongs to. A Guard compares that record with the record of
// each leader and candidate, before Raft sees their requests. The package does not know what entries contain, or how a
// node stops serving. DESIGN.md explains the rules.
package history

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	saveInterval = 50 * time.Millisecond // minimum time between two writes of the record
	syncInterval = 10 * time.Second      // time between syncs; a record with a new term is synced at once
)

// Tracker keeps the record of the local log, and saves its committed part. It is safe for concurrent use.
type Tracker struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	mu      sync.Mutex
	cluster string // guarded by mu; the UUID that own belongs to, or "" before Open
	own     record // guarded by mu
	offered record // guarded by mu; the committed part of the last record that was accepted from a sender of entries
	seed    uint64 // guarded by mu; see TermID

	// saving guards the fields below. It is acquired before mu.
	saving task.Mutex
	file   *datadir.HistoryFile // nil if it cannot be opened
	saved  record
	failed bool // the last write has failed
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (t *Tracker) Init() { t.saving = task.NewMutex() }

// Open builds the record from the saved one, the newest snapshot and the log. It must be called before Raft starts.
func (t *Tracker) Open(logs raft.LogStore, snapshot logstore.EntryID) error {
	t.saving <- struct{}{}
	defer t.saving.Unlock()
	cluster := t.State.Identity().Cluster
	saved := t.load(cluster)
	from := snapshot.Index
	// Nothing was saved, as after an older release. Scan the whole log to find the terms before the snapshot.
	if len(saved.spans) == 0 {
		from = 0
	}
	own, err := scan(logs, from)
	if err != nil {
		return fmt.Errorf("read the terms of the log: %w", err)
	}
	own.merge(recordOfEntry(snapshot.Index, snapshot.Term))
	own.committed = snapshot.Index
	// If the records differ, the log and snapshots were replaced but the history file was not. Ignore the file then.
	if compare(own, saved).index == 0 {
		own.merge(saved.upTo(own.tail().last))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cluster, t.own, t.offered, t.seed, t.saved = cluster, own, record{}, rand.Uint64(), saved
	return nil
}

// load opens the file, and returns the record that it has for the cluster. The caller must hold saving.
func (t *Tracker) load(cluster string) (saved record) {
	t.file.Close()
	file, data, err := t.State.Dir.OpenHistory(cluster)
	if t.file = file; data != nil {
		saved, err = decode(data)
	}
	if err != nil { // only warn, because a node must be able to start on a full disk
		t.Log.Warn("cannot open the history file used to detect rolled-back members", "error", err)
	}
	return saved
}

// scan returns the record of the log from the given index, or of its last entry if the log ends before that. It reads
// only a few entries of each term.
func scan(logs raft.LogStore, from uint64) (r record, err error) {
	first, err := logs.FirstIndex()
	if err != nil || first == 0 {
		return r, err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return r, err
	}
	var e raft.Log
	for next := min(max(from, first), last); next <= last; next = r.tail().last + 1 {
		if err := logs.GetLog(next, &e); err != nil {
			return r, err
		}
		r.append(&e)
		s := &r.spans[len(r.spans)-1]
		for beyond := last + 1; !s.awaitsID && s.last+1 < beyond; {
			middle := s.last + (beyond-s.last)/2
			if err := logs.GetLog(middle, &e); err != nil {
				return r, err
			}
			if e.Term == s.term {
				s.last = middle
			} else {
				beyond = middle
			}
		}
	}
	return r, nil
}

// Watch returns the log store that Raft must use, so that the record follows the log.
func (t *Tracker) Watch(logs raft.LogStore) raft.LogStore { return watchedLog{logs, t} }

// watchedLog records entries before it stores them, because a leader sends an entry as soon as it can be read. It
// need not watch deletions: Raft deletes a tail only to store another.
type watchedLog struct {
	raft.LogStore
	t *Tracker
}

// StoreLog implements raft.LogStore.
func (l watchedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore.
func (l watchedLog) StoreLogs(es []*raft.Log) error {
	if len(es) == 0 {
		return l.LogStore.StoreLogs(es)
	}
	l.t.replaceTail(es[0].Index, es)
	err := l.LogStore.StoreLogs(es)
	if err != nil {
		l.t.replaceTail(es[0].Index, nil)
	}
	return err
}

// replaceTail replaces the uncommitted entries from the given index with es.
func (t *Tracker) replaceTail(from uint64, es []*raft.Log) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own.truncate(max(from-1, t.own.committed))
	for _, e := range es {
		if e.Index > t.own.committed {
			t.own.append(e)
		}
	}
}

// Installed must be called when a snapshot that ends with the given entry has replaced the state. The terms of the
// earlier entries come from the record that the snapshot's sender has supplied (t.offered).
func (t *Tracker) Installed(snapshot logstore.EntryID) {
	t.mu.Lock()
	if t.refreshLocked(); snapshot.Index > t.own.committed {
		if !t.own.contains(snapshot.Index, snapshot.Term) {
			t.own.truncate(t.own.committed)
		}
		t.own.merge(recordOfEntry(snapshot.Index, snapshot.Term))
		t.own.committed = snapshot.Index
		t.fillGapsLocked()
	}
	t.mu.Unlock()
	t.save(false)
}

// fillGapsLocked completes the committed part of the record from t.offered.
func (t *Tracker) fillGapsLocked() {
	if known := t.offered.upTo(t.own.committed); compare(t.own, known).index == 0 {
		t.own.merge(known)
	}
}

// refreshLocked brings the record's commit index up to date.
func (t *Tracker) refreshLocked() {
	if r := t.State.Raft.Load(); r != nil {
		t.own.committed = max(t.own.committed, min(r.CommitIndex(), t.own.tail().last))
	}
}

// TermID returns the batch ID that this node must give the first command of a term that it leads. Followers learn the
// ID before the command exists, so that none of them can mistake the term for another with the same number.
func (t *Tracker) TermID(term uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.termIDLocked(term)
}

func (t *Tracker) termIDLocked(term uint64) uint64 {
	return cmp.Or(rand.NewPCG(t.seed, term).Uint64(), 1)
}

// Summary returns the encoded record.
func (t *Tracker) Summary() []byte { return t.summary(0) }

// summary returns the encoded record. leads is the term that this node leads, or 0. The record then also covers all
// future entries of that term.
func (t *Tracker) summary(leads uint64) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refreshLocked()
	r := t.own.upTo(endless)
	if tail := r.tail(); leads > 0 && leads >= tail.term {
		r.merge(record{spans: []span{{term: leads, first: tail.last + 1, last: endless, id: t.termIDLocked(leads)}}})
	}
	return r.encode()
}

// KeepSaved saves the record after entries have been applied, until shutdown. Raft forgets its commit index at a
// restart. Without the saved record, it could overwrite committed entries as if they were an uncommitted tail.
func (t *Tracker) KeepSaved() {
	for ctx := t.Tasks.Ctx; ctx.Err() == nil; {
		applied := t.State.Applied.C()
		t.save(false)
		select {
		case <-applied:
		case <-ctx.Done():
		}
		t.save(false)
		sleep.For(ctx, saveInterval)
	}
}

// save writes the committed part of the record if it has changed, or if final is set.
func (t *Tracker) save(final bool) {
	t.saving <- struct{}{}
	defer t.saving.Unlock()
	t.mu.Lock()
	t.refreshLocked()
	cluster, r := t.cluster, t.own.upTo(t.own.committed)
	t.mu.Unlock()
	now, before := r.tail(), t.saved.tail()
	hasNewTerm := len(r.spans) != len(t.saved.spans) || now.term != before.term || now.id != before.id
	if t.file == nil || !final && !hasNewTerm && r.committed == t.saved.committed {
		return
	}
	err := t.file.Save(cluster, r.encode(), final || hasNewTerm || t.file.SyncOverdue(syncInterval))
	if err == nil {
		t.saved = r
	} else if !t.failed {
		t.Log.Warn("cannot save the history file used to detect rolled-back members", "error", err)
	}
	t.failed = err != nil
}

// Close saves the record and closes the file. Raft and KeepSaved must have stopped.
func (t *Tracker) Close() {
	t.save(true)
	t.file.Close()
}
