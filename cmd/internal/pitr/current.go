package pitr

import (
	"context"
	"fmt"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/pitr/history"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// replayCurrent replays the history that was current at the target, and says which one that is.
func (j *job) replayCurrent(ctx context.Context) (*history.History, *archive.Result, archive.Head, error) {
	choice, err := j.catalog.Choose(ctx, j.target)
	if err != nil {
		return nil, nil, archive.Head{}, err
	}
	for _, other := range choice.Others {
		fmt.Fprintf(j.warnings, "Warning: history %s also ran next to the one that is used. To restore it instead, pass --cluster %s.\n",
			client.Printable(other.String()), client.Printable(other.ID))
	}
	for h := choice.History; ; h = h.Parent() {
		r, head, err := j.reach(ctx, h.Files)
		waiting := false
		if err == nil {
			waiting, err = j.awaitsGroups(ctx, h, r.Machine.Shards())
		}
		if !waiting {
			if !h.IsOnly() {
				fmt.Fprintf(j.out, "Using history %s.\n", client.Printable(h.String()))
			}
			return h, r, head, err
		}
		fmt.Fprintf(j.out, "History %s had yet to take over the other groups.\n", client.Printable(h.String()))
		j.running, j.excused = false, nil
	}
}

// awaitsGroups reports whether h is a promoted or recovered home group that had yet to replace its parent in the state s.
// Until then its directory names groups of the parent's history, and the two must not be mixed.
func (j *job) awaitsGroups(ctx context.Context, h *history.History, s *shard.State) (bool, error) {
	parent := h.Parent()
	if !s.Sharded() || !s.IsHome() || s.Status != shard.Recovered || parent == nil || parent.Files.Empty() || parent.Branch.Time >= h.Branch.Time {
		return false, nil
	}
	if !s.Has(shard.Home, h.ID) {
		return true, nil
	}
	for _, g := range s.Groups {
		if g.Name == shard.Home {
			continue
		}
		if replaced, err := j.catalog.ReplacedBefore(ctx, g.ID, j.target.Time); replaced || err != nil {
			return replaced, err
		}
	}
	return false, nil
}

// alternative returns the advice for a target after the end of c, besides accepting that end.
func (j *job) alternative(ctx context.Context, c *archive.Listing) string {
	if h, err := j.catalog.Get(ctx, c.Cluster); err == nil && h.Successor() != nil {
		return fmt.Sprintf("choose a time in the next history, %s", h.Successor())
	}
	return "without --until"
}
