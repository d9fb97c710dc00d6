package replica

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// TrailingLogs is how many entries are kept after a snapshot, so that a brief outage needs no
// snapshot transfer. Package snapshot also limits their size.
const TrailingLogs = 4096

// RaftNode is a running hashicorp/raft instance and its stores.
type RaftNode struct {
	*raft.Raft
	Trans    raft.WithClose
	Disk     *disk.Disk
	Logs     logstore.Store
	Guarded  raft.LogStore      // Logs as hashicorp/raft sees it; see disk.Disk.Guard
	Segments *logstore.Segments // the store below Logs; nil for the bolt log
	Votes    *logstore.VoteStore
	Snaps    *coldstore.Snapshots

	pending  sync.RWMutex // read-locked while a caller waits on a future
	reloadMu sync.Mutex   // serializes Reload
	stopping atomic.Bool
	Stopped  chan struct{} // closed when hashicorp/raft's goroutines have exited
}

// CommitIndex returns the commit index, capped at the last durable local entry. hashicorp/raft's
// own value may include an entry that is still being written.
func (r *RaftNode) CommitIndex() uint64 { return r.Disk.DurableIndex(r.Raft.CommitIndex()) }

// Do issues a request and waits for its future. Every request that passes through hashicorp/raft's
// buffered channels must use Do. hashicorp/raft's shutdown drops buffered futures without resolving
// them (raft/fsm.go:runFSM), even for committed entries, so Stop first waits for calls to Do to
// finish.
func (r *RaftNode) Do(request func() raft.Future) error {
	r.pending.RLock()
	defer r.pending.RUnlock()
	if r.stopping.Load() {
		return raft.ErrRaftShutdown
	}
	return request().Error()
}

// Reload changes hashicorp/raft's configuration. Every change must use it, because ReloadConfig replaces
// all fields and would undo a concurrent change to another field.
func (r *RaftNode) Reload(change func(*raft.ReloadableConfig)) error {
	r.reloadMu.Lock()
	defer r.reloadMu.Unlock()
	conf := r.ReloadableConfig()
	change(&conf)
	return r.ReloadConfig(conf)
}

// drainTimeout is how long Stop waits for pending futures. Committed entries resolve within that
// time, and shutdown fails the rest.
const drainTimeout = 2 * time.Second

// Stop shuts Raft down and waits for it to exit. It may be called more than once.
func (r *RaftNode) Stop() error {
	if r.stopping.Swap(true) {
		<-r.Stopped
		return nil
	}
	defer close(r.Stopped)
	for limit := time.Now().Add(drainTimeout); time.Now().Before(limit); time.Sleep(time.Millisecond) {
		if r.pending.TryLock() {
			r.pending.Unlock()
			break
		}
	}
	exited := r.Shutdown()
	// hashicorp/raft closes the transport only after its goroutines have exited, but they may be waiting
	// for a silent peer.
	err := r.Trans.Close()
	return errors.Join(err, exited.Error())
}

// Close closes the stores. It must be called after Stop.
func (r *RaftNode) Close() error {
	r.Snaps.Close()
	return errors.Join(r.Logs.Close(), r.Votes.Close())
}

// Compact deletes the log entries before keep, which a snapshot must cover. It returns the first
// index that remains, or 0 if the log is empty.
func (r *RaftNode) Compact(keep uint64) (first uint64, err error) {
	last, err := r.Logs.LastIndex()
	if err != nil {
		return 0, err
	}
	keep = min(keep, last) // the log may end before a snapshot from the leader does
	first, err = r.Logs.FirstIndex()
	if err != nil || first == 0 || first >= keep {
		return first, err
	}
	return keep, r.Guarded.DeleteRange(first, keep-1)
}

// LastEntry returns the term and index of the last entry in the log or snapshot, as compared in
// elections.
func (r *RaftNode) LastEntry() (term, index uint64) {
	stats := r.Stats()
	number := func(name string) uint64 {
		v, _ := strconv.ParseUint(stats[name], 10, 64) // always decimal
		return v
	}
	term, index = number("last_log_term"), number("last_log_index")
	if snap := number("last_snapshot_index"); snap > index {
		term, index = number("last_snapshot_term"), snap
	}
	return term, index
}

// ReadEntry reads the entry at index. It reports false if the entry is missing, or is left over from a
// history that the snapshot has superseded.
func (r *RaftNode) ReadEntry(index uint64, e *raft.Log) bool {
	if reconciled, ok := r.Logs.(*logstore.ReconciledLog); ok && reconciled.Conflicts() {
		return false
	}
	return index <= r.LastIndex() && r.Guarded.GetLog(index, e) == nil
}

// TermAt returns the term of the entry at index, if it is in the log or is the snapshot's last entry.
// Index 0 has term 0.
func (r *RaftNode) TermAt(index uint64) (term uint64, ok bool) {
	var e raft.Log
	if index == 0 || r.ReadEntry(index, &e) {
		return e.Term, true
	}
	stats := r.Stats()
	term, _ = strconv.ParseUint(stats["last_snapshot_term"], 10, 64) // always decimal
	return term, stats["last_snapshot_index"] == strconv.FormatUint(index, 10)
}

// HasNoState reports whether r's Raft state is still empty, so that no peer can have relied on it.
func (r *RaftNode) HasNoState() bool {
	return r.CurrentTerm() == 0 && r.LastIndex() == 0
}

// SnapshotIndex returns the index of the newest snapshot, or 0 if there is none.
func (r *RaftNode) SnapshotIndex() uint64 {
	index, _ := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64) // always decimal
	return index
}
