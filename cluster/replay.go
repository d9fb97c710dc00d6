package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

const (
	// maxQueuedBytes is roughly how much of the log may wait in memory for the applier.
	maxQueuedBytes = 32 << 20
	// maxPaceWait bounds each wait for the applier, which may be stuck or may have nothing to apply.
	maxPaceWait = 100 * time.Millisecond
)

// pacedLog slows the reading of committed entries to the speed of the applier. hashicorp/raft queues
// up to 8,192 entries for it regardless of their size, so a node that restarts or catches up would
// hold the whole log since its snapshot in memory.
type pacedLog struct {
	raft.LogStore
	state *replica.State
	ctx   context.Context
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

// tooFarAhead reports whether the unapplied entries before e exceed maxQueuedBytes, assuming that
// they are as large as e. The applier gets them in batches, so one batch is always allowed.
func (l pacedLog) tooFarAhead(e *raft.Log) bool {
	queued := e.Index - min(e.Index, l.state.Applied.Index.Load())
	return queued > maxAppendEntries+maxAppendEntries/4 && queued*uint64(len(e.Data)) > maxQueuedBytes
}
