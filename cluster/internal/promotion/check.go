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
	"github.com/raftkv/raftkv/fsm/shard"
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
		err = eachEntry(ctx, r, 1, func(*raft.Log) {})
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

// eachEntry calls fn for the log's entries, starting at the index from.
func eachEntry(ctx context.Context, r *replica.RaftNode, from uint64, fn func(*raft.Log)) error {
	first, err := r.Logs.FirstIndex()
	last, lastErr := r.Logs.LastIndex()
	if err = errors.Join(err, lastErr); err != nil {
		return err
	}
	for index := max(first, from); index <= last && ctx.Err() == nil; index++ {
		var e raft.Log
		switch err := r.Logs.GetLog(index, &e); {
		case errors.Is(err, raft.ErrLogNotFound) && index <= r.SnapshotIndex(): // compacted meanwhile
		case err != nil:
			return fmt.Errorf("cannot read log entry %d: %w", index, err)
		default:
			fn(&e)
		}
	}
	return nil
}

// scanUnapplied adds to s what the entries that are not applied say about groups. A promotion applies them.
func (p *Promoter) scanUnapplied(ctx context.Context, s *api.PromotionState) error {
	r := p.Replica.Raft.Load()
	if r == nil {
		return nil
	}
	return eachEntry(ctx, r, p.Machine.Applied().Index+1, func(e *raft.Log) {
		if e.Type != raft.LogCommand {
			return
		}
		b, err := entry.Decode(e.Data)
		for i := 0; err == nil && i < len(b.Proposals); i++ { // an entry that cannot be decoded has no effect
			for j := 0; b.Proposals[i].System && j < len(b.Proposals[i].Commands); j++ {
				noteSharding(b.Proposals[i].Commands[j].Args, s)
			}
		}
	})
}

// noteSharding updates s for a system command.
func noteSharding(args [][]byte, s *api.PromotionState) {
	for i := 1; system.IsSettingsSet(args) && i < len(args); i += 2 {
		if string(args[i]) == system.CrossSlot {
			mode, _ := strconv.ParseInt(string(args[i+1]), 10, 64)
			s.OneSlot = system.ConfinesToSlot(mode)
		}
	}
	if step, err := shard.ParseStep(args); err == nil && step.Op == shard.Configure {
		s.UnappliedGroups = len(step.Map.Groups) > 1
	}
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
