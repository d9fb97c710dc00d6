package export

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
)

// settleTime is how long after a handover full syncs are postponed, if more handovers are planned.
const settleTime = 30 * time.Second

// ErrSlotsMoving ends or postpones the sync of a replica, which should try again.
var ErrSlotsMoving = errors.New("the slots of this group are changing, so replicas need a full sync afterwards")

// slotWatcher postpones full syncs during a rebalance, in which each move would invalidate them.
type slotWatcher struct {
	changed atomic.Pointer[time.Time] // when the group's slots last changed
}

func (w *slotWatcher) onShards(before, after *shard.State) {
	if !before.SameHolders(after) && !slices.Equal(before.Held().Ranges(), after.Held().Ranges()) {
		now := time.Now()
		w.changed.Store(&now)
	}
}

// settled reports whether a full sync may start. A recovered group gains and loses slots without a
// handover when it is added again.
func (w *slotWatcher) settled(s *shard.State, now time.Time) bool {
	if !s.Sharded() {
		return true
	}
	changed := w.changed.Load()
	quiet := changed == nil || now.Sub(*changed) >= settleTime
	return s.Status != shard.Recovered && (quiet || slices.Equal(s.Held().Ranges(), s.Plan.Of(s.Self).Ranges()))
}
