package cluster

import (
	"context"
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
	// maxPaceWait bounds each wait for the applier, which may be stuck or may have nothing to apply.
	maxPaceWait = 100 * time.Millisecond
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
}

// GetLog implements raft.LogStore.
func (l pacedLog) GetLog(index uint64, e *raft.Log) error {
	if err := l.LogStore.GetLog(index, e); err != nil || !l.tooFarAhead(e) {
		return err
	}
	if r := l.state.Raft.Load(); r != nil && index <= r.Raft.CommitIndex() {
		ctx, cancel := context.WithTimeout(l.ctx, maxPaceWait)
		defer cancel()
		_ = l.state.Applied.Until(ctx, func() bool { return !l.tooFarAhead(e) }) // on timeout, use more memory
	}
	return nil
}

// tooFarAhead reports whether the unapplied entries before e take too much memory, assuming that
// they are as large as e. The applier gets them in batches, so one batch is always allowed.
func (l pacedLog) tooFarAhead(e *raft.Log) bool {
	queued := e.Index - min(e.Index, l.state.Applied.Index.Load())
	return queued > l.batch+l.batch/4 && queued*uint64(len(e.Data)) > l.batch*queuedPerEntry
}
