package cluster

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// trailingLogs is how many entries are kept after a snapshot, so that a brief outage needs no
// snapshot transfer.
const trailingLogs = 4096

// raftNode is a running hashicorp/raft instance and its stores.
type raftNode struct {
	*raft.Raft
	disk  *disk.Disk
	logs  logstore.Store
	votes *logstore.Vote
	snaps *logstore.Snapshots

	pending  sync.RWMutex // read-locked while a caller waits on a future
	stopping atomic.Bool
	stopped  chan struct{} // closed when hashicorp/raft's goroutines have exited
}

// CommitIndex returns the commit index, capped at the last durable local entry. hashicorp/raft's
// own value may include an entry that is still being written.
func (r *raftNode) CommitIndex() uint64 { return r.disk.Durable(r.Raft.CommitIndex()) }

// do issues a request and waits for its future. Every request that passes through hashicorp/raft's
// buffered channels must use do: shutdown drops buffered futures without resolving them
// (raft/fsm.go:runFSM), even for committed entries, so stop lets them drain first.
func (r *raftNode) do(request func() raft.Future) error {
	r.pending.RLock()
	defer r.pending.RUnlock()
	if r.stopping.Load() {
		return raft.ErrRaftShutdown
	}
	return request().Error()
}

// drainTimeout is how long stop waits for pending futures. Committed entries resolve within that
// time, and shutdown fails the rest.
const drainTimeout = 2 * time.Second

// stop shuts Raft down and waits for it to exit. It may be called more than once.
func (r *raftNode) stop() error {
	if r.stopping.Swap(true) {
		<-r.stopped
		return nil
	}
	defer close(r.stopped)
	for limit := time.Now().Add(drainTimeout); time.Now().Before(limit); time.Sleep(time.Millisecond) {
		if r.pending.TryLock() {
			r.pending.Unlock()
			break
		}
	}
	return r.Shutdown().Error()
}

// close closes the stores. It must be called after stop.
func (r *raftNode) close() error {
	r.snaps.Close()
	return errors.Join(r.logs.Close(), r.votes.Close())
}

// compact deletes all entries before the last one covered by the newest snapshot.
func (r *raftNode) compact() error {
	end := r.snapshotIndex()
	first, err := r.logs.FirstIndex()
	if err != nil || first == 0 || first >= end {
		return err
	}
	return r.logs.DeleteRange(first, end-1)
}

// lastEntry returns the term and index of the last entry in the log or snapshot, as compared in
// elections.
func (r *raftNode) lastEntry() (term, index uint64) {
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

// untouched reports whether r's Raft state is still empty, so that no peer can have relied on it.
func (r *raftNode) untouched() bool {
	return r.CurrentTerm() == 0 && r.LastIndex() == 0
}

// snapshotIndex returns the index of the newest snapshot, or 0 if there is none.
func (r *raftNode) snapshotIndex() uint64 {
	index, _ := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64) // always decimal
	return index
}
