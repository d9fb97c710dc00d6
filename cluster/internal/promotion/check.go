package promotion

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// Check implements api.PromotionChecker.
func (p *Promoter) Check(ctx context.Context) api.PromotionState {
	s, r := p.describe(), p.Replica.Raft.Load()
	if r == nil || !s.MayBePromoted() {
		return s
	}
	err := checkSnapshots(ctx, r)
	if err == nil {
		err = p.checkLog(ctx, r, &s)
	}
	if err == nil {
		err = p.checkSpace(ctx, r)
	}
	if err != nil {
		s.Obstacle = err.Error()
	}
	return s
}

func checkSnapshots(ctx context.Context, r *replica.RaftNode) error {
	metas, err := r.Snaps.List()
	for i := 0; err == nil && i < len(metas) && ctx.Err() == nil; i++ {
		var in io.ReadCloser
		if _, in, err = r.Snaps.Open(metas[i].ID); err == nil {
			_, err = fsm.ValidateSnapshot(in)
			err = errors.Join(err, in.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("cannot read a snapshot: %w", err)
	}
	return nil
}

// checkLog reads the whole log, and brings s.OneSlot up to date with the entries that are not applied.
func (p *Promoter) checkLog(ctx context.Context, r *replica.RaftNode, s *api.PromotionState) error {
	first, err := r.Logs.FirstIndex()
	last, lastErr := r.Logs.LastIndex()
	if err = errors.Join(err, lastErr); err != nil {
		return err
	}
	applied := p.Machine.Applied().Index
	for index := max(first, 1); index <= last && ctx.Err() == nil; index++ {
		var e raft.Log
		switch err := r.Logs.GetLog(index, &e); {
		case errors.Is(err, raft.ErrLogNotFound) && index <= r.SnapshotIndex(): // compacted meanwhile
		case err != nil:
			return fmt.Errorf("cannot read log entry %d: %w", index, err)
		case index > applied && e.Type == raft.LogCommand:
			s.OneSlot = oneSlotAfter(e.Data, s.OneSlot)
		}
	}
	return nil
}

// oneSlotAfter reports whether cross-slot is refuse after a log entry.
func oneSlotAfter(data []byte, oneSlot bool) bool {
	b, err := entry.Decode(data)
	for i := 0; err == nil && i < len(b.Proposals); i++ { // an entry that cannot be decoded has no effect
		for _, c := range b.Proposals[i].Commands {
			for j := 1; b.Proposals[i].System && system.IsSettingsSet(c.Args) && j < len(c.Args); j += 2 {
				if string(c.Args[j]) == system.CrossSlot {
					oneSlot = string(c.Args[j+1]) == strconv.Itoa(system.CrossSlotRefuse)
				}
			}
		}
	}
	return oneSlot
}

// checkSpace writes and discards a snapshot, and compares its size with the free space.
func (p *Promoter) checkSpace(ctx context.Context, r *replica.RaftNode) error {
	snap, out := p.Machine.Snapshot(), &sizer{ctx: ctx}
	defer snap.Release()
	snap.SinglePass()
	if _, err := snap.WriteValidated(out); err != nil {
		return fmt.Errorf("cannot write a snapshot: %w", err)
	}
	if free, err := r.Disk.Free(); err == nil && free < out.size {
		return fmt.Errorf("the new snapshot needs %d bytes, but the disk has %d free", out.size, free)
	}
	return nil
}

// sizer counts the bytes written to it, until ctx is done.
type sizer struct {
	ctx  context.Context
	size int64
}

func (s *sizer) Write(b []byte) (int, error) {
	s.size += int64(len(b))
	return len(b), s.ctx.Err()
}
