package shipper

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// prunePredecessors applies the retention to the histories that own's cluster has replaced, which have no writer to do
// that. Such a history stays whole until all of it is older than KeepFor. Its final state is never removed,
// because it may be the only copy of the writes that were lost.
func (a *Archiver) prunePredecessors(ctx context.Context, own *archive.Head) (err error) {
	if a.KeepFor == 0 {
		return nil
	}
	cutoff := a.Wall().Add(-a.KeepFor)
	for _, id := range own.Predecessors() {
		h, failure := archive.ReadHead(ctx, a.Store, id)
		if failure == nil && h.Oldest.Index < h.Base.Index && !h.Expected(cutoff) && time.UnixMilli(h.Complete()).Before(cutoff) {
			failure = h.KeepFinalState(ctx, a.Store, throttle{ctx})
		}
		if !archive.IsLost(failure) && !agefile.IsMissingKey(failure) {
			err = errors.Join(err, failure)
		}
	}
	return err
}
