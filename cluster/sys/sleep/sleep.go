// Package sleep waits for a duration unless a context ends first. Every wait has its own timer;
// periodic work that runs on an idle node uses package ticker instead.
package sleep

import (
	"context"
	"time"
)

// For waits for d, or until ctx is done. It reports whether ctx is still alive, so a loop on its
// result ends even if d is zero.
func For(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
