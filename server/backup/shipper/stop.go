package shipper

import (
	"context"
	"errors"
	"io/fs"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// mayRecordStop reports whether this node has read the head, and so has its key and shares its history.
func (a *Archiver) mayRecordStop() bool {
	c := &a.chain
	return c.head.Cluster != "" && !c.unreadable && !c.forked && a.Source.Machine.Version() >= feature.ProvenArchive
}

// recordStop notes in the store that this node has shut down. The head suffices for a cluster's only member.
func (a *Archiver) recordStop(ctx context.Context) error {
	if !a.mayRecordStop() || len(a.Members()) < 2 {
		return nil
	}
	return archive.Stop{Cluster: a.chain.head.Cluster, Node: a.NodeID, Pending: a.Tail.lastChange()}.Write(ctx, a.Store)
}

// revokeStop withdraws the record of this node's previous shutdown, unless it has done so already.
func (a *Archiver) revokeStop(ctx context.Context) error {
	c := &a.chain
	if c.stopRevoked || !a.mayRecordStop() {
		return nil
	}
	st, err := archive.ReadStop(ctx, a.Store, c.head.Cluster, a.NodeID)
	if !errors.Is(err, fs.ErrNotExist) && !st.Revoked {
		st.Cluster, st.Node, st.Revoked = c.head.Cluster, a.NodeID, true
		if err := st.Write(ctx, a.Store); err != nil {
			return err
		}
	}
	c.stopRevoked = true
	return nil
}

// recordRetirement notes in the store that another cluster has retired this node, unless it has done so already.
func (a *Archiver) recordRetirement(ctx context.Context) error {
	c := &a.chain
	if c.retired || a.RetiredBy == nil || !a.mayRecordStop() {
		return nil
	}
	by := a.RetiredBy()
	if by == "" {
		return nil
	}
	err := archive.Retirement{Cluster: c.head.Cluster, By: by}.Write(ctx, a.Store)
	c.retired = err == nil
	return err
}
