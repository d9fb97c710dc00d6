package tiering

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// WatchHangs calls setStuck once a second until ctx is done, with whether a read or write of a cold file has been hanging
// for api.StuckTimeout. hungFor returns how long such a call has been hanging, or 0. Unlike Monitor.Run, WatchHangs never
// waits for Apply.
func WatchHangs(ctx context.Context, hungFor func() time.Duration, setStuck func(bool)) {
	for wasHung := false; sleep.For(ctx, checkInterval); {
		hung := hungFor()
		// Require two checks in a row: after the process was paused, any call in flight looks hung at the first check.
		setStuck(wasHung && hung > api.StuckTimeout-checkInterval)
		wasHung = hung > 0
	}
}
