package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

const (
	// maxBatch is low because hashicorp/raft allocates for the maximum in three places, although only a
	// lagging follower gets more than one or two entries.
	minBatch, maxBatch = 4, 64
	// memoryPerEntry is the part of the memory limit that allows one more entry in a batch.
	memoryPerEntry = 32 << 20
	// queuedPerEntry, times the entries of a batch, is roughly how much of the log may wait for the applier.
	queuedPerEntry = 512 << 10
	// Entries up to smallEntry are not paced. They stay within that allowance even if they fill hashicorp/raft's queue
	// of 128 batches.
	smallEntry = queuedPerEntry / 128
	// maxPaceWait bounds each wait for the applier. The applier may have nothing to apply, and the wait keeps Raft's
	// main loop from its other work.
	maxPaceWait = 100 * time.Millisecond
	// If more than overfullFactor times the allowance is unapplied, GetLog keeps waiting for as long as the applier is
	// busy, up to maxOverfullWait.
	overfullFactor, maxOverfullWait = 3, 30 * time.Second
)

// entriesPerBatch returns raft.Config.MaxAppendEntries for a memory limit. hashicorp/raft reads that many
// entries at once, for a follower or for the applier, and each may take 1 MiB unless much memory is free. A replay
// holds a little over two batches, which must fit into the memory that a full node keeps free.
func entriesPerBatch(memory int64) int {
	return int(min(max(memory/memoryPerEntry, minBatch), maxBatch))
}

// pacedLog slows the reading of committed entries to the speed of the applier. hashicorp/raft queues
// up to 128 batches for it regardless of their size, so a node that restarts or catches up would
// hold the whole log since its snapshot in memory.
type pacedLog struct {
	raft.LogStore
	state *replica.State
	ctx   context.Context
	batch uint64 // see entriesPerBatch

	mu     sync.Mutex    // guards the fields below
	queued []queuedEntry // committed entries above smallEntry that were read and may be unapplied, in order
	bytes  uint64        // their total size
}

type queuedEntry struct{ index, size uint64 }

// GetLog implements raft.LogStore.
func (l *pacedLog) GetLog(index uint64, e *raft.Log) error {
	if err := l.LogStore.GetLog(index, e); err != nil || len(e.Data) <= smallEntry {
		return err
	}
	r, applied := l.state.Raft.Load(), &l.state.Applied
	if r == nil || index > r.Raft.CommitIndex() || index <= applied.Index.Load() {
		return nil
	}
	l.add(e)
	limit := l.batch * queuedPerEntry
	for waited := time.Duration(0); waited < maxOverfullWait && l.exceeds(index, limit); waited += maxPaceWait {
		ctx, cancel := context.WithTimeout(l.ctx, maxPaceWait)
		_ = applied.Until(ctx, func() bool { return !l.exceeds(index, limit) }) // the loop checks again
		if cancel(); !applied.Busy.Load() || !l.exceeds(index, overfullFactor*limit) {
			break
		}
	}
	return nil
}

// add counts e until it is applied. It ignores an entry that is already counted, because a leader also reads entries
// for its followers.
func (l *pacedLog) add(e *raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i, found := slices.BinarySearchFunc(l.queued, e.Index, func(q queuedEntry, index uint64) int { return cmp.Compare(q.index, index) })
	if size := uint64(len(e.Data)); !found {
		l.queued, l.bytes = slices.Insert(l.queued, i, queuedEntry{e.Index, size}), l.bytes+size
	}
}

// exceeds reports whether the entry at index must wait because more than limit bytes are unapplied. The applier gets
// entries in batches, so one batch is always allowed.
func (l *pacedLog) exceeds(index, limit uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	applied := l.state.Applied.Index.Load()
	for len(l.queued) > 0 && l.queued[0].index <= applied {
		l.queued, l.bytes = l.queued[1:], l.bytes-l.queued[0].size
	}
	return index > applied+l.batch+l.batch/4 && l.bytes > limit
}
