package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// A Copy reads the leader's state from this node's disk.
type Copy struct{ io.ReadCloser }

// Download fetches the leader's copy, validates it, and stores it as this node's newest snapshot. The older snapshots
// and their cold files are then deleted, because a restart continues from the copy. The caller must close the result.
func (r *Rebuilder) Download(rb *RebuildJob) (*Copy, error) {
	if r.State.AwaitApplied(rb.Ctx, rb.From.Index) != nil {
		return nil, errors.New("this node does not catch up with the leader's log")
	}
	node := r.State.Raft.Load()
	meta, err := snapshotMetaAt(node, rb.From.Index)
	if err != nil {
		return nil, err
	}
	// A diverged node reclaims space here. A healthy node has already done so in requestCopy.
	if !r.Divergence.CanSnapshot() {
		if err := r.Reclaimer.Reclaim(rb.Ctx, rb.From.Size); err != nil {
			return nil, err
		}
	}
	sink, err := node.Snaps.Create(raft.SnapshotVersionMax, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return nil, err
	}
	if err := r.receive(rb, sink); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	r.SyncAuditLog(rb.Ctx, meta.Index)
	if err := sink.Close(); err != nil {
		return nil, err
	}
	if err := r.Divergence.clearOnDisk(); err != nil {
		return nil, err
	}
	deleteOlderSnapshots(node)
	_, stored, err := node.Snaps.Open(sink.ID())
	if err != nil {
		return nil, err
	}
	return &Copy{stored}, nil
}

func deleteOlderSnapshots(node *replica.RaftNode) {
	node.Snaps.Prune(math.MaxUint64)
	node.Snaps.FinishDeletes()
}

// receive writes the leader's copy to w.
func (r *Rebuilder) receive(rb *RebuildJob, w io.Writer) error {
	fetch := func(offset, size int64) ([]byte, error) { return r.fetch(rb, offset, size) }
	at, err := r.Spools.Receive(w, rb.From.Size, rb.From.Reader(int64(r.ChunkSize), fetch))
	if err == nil && at.Index != rb.From.Index {
		err = fmt.Errorf("the leader's state should be at index %d, but is at %d", rb.From.Index, at.Index)
	}
	return err
}

// snapshotMetaAt returns the term and the Raft configuration for a snapshot at index, which this node has applied.
func snapshotMetaAt(node *replica.RaftNode, index uint64) (raft.SnapshotMeta, error) {
	var meta raft.SnapshotMeta
	newest, err := node.Snaps.List()
	if err != nil {
		return meta, err
	}
	if len(newest) > 0 {
		meta = *newest[0]
	}
	if meta.Index > index {
		return meta, errSnapshotFirst
	}
	for meta.Index < index {
		var l raft.Log
		if err := node.Logs.GetLog(meta.Index+1, &l); err != nil {
			return meta, fmt.Errorf("this node's log: %w", err)
		}
		if meta.Index, meta.Term = l.Index, l.Term; l.Type == raft.LogConfiguration {
			meta.Configuration, meta.ConfigurationIndex = raft.DecodeConfiguration(l.Data), l.Index
		}
	}
	return meta, nil
}

// fetch downloads part of the leader's copy.
func (r *Rebuilder) fetch(rb *RebuildJob, offset, size int64) ([]byte, error) {
	req, err := json.Marshal(chunkRequest{Nonce: rb.Nonce, Offset: offset, Size: size})
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		ctx, cancel := context.WithTimeout(rb.Ctx, chunkTimeout)
		chunk, err := r.Trans.Call(ctx, rb.From.From, rpc.KindChunk, req)
		cancel()
		var remote *transport.RemoteError
		switch {
		case err == nil:
			return chunk, nil
		case errors.As(err, &remote), rb.Ctx.Err() != nil, try == chunkAttempts:
			return nil, err
		}
		sleep.For(rb.Ctx, chunkBackoff)
	}
}
