package eviction

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// reportLag is how long a write may take to show in a member's memory report.
	reportLag = 2 * time.Second
	// One entry gets 1/thawDivisor of the memory that is left for thawed values, because several entries may be in
	// flight.
	thawDivisor = 4
)

// thawLimit returns Budget.Thaw for the next entry: the bytes of cold values that its writes may thaw, that is, bring
// back into memory. 0 means no limit.
func (e *Evictor) thawLimit(l api.MemoryLimits) int64 {
	if l.Thaw == 0 {
		return 0
	}
	left := l.Thaw
	if spiller := e.machine.Spiller(); spiller != nil {
		left -= e.thaws.update(spiller.Thawed(), e.now())
	}
	if left/thawDivisor <= fsm.MaxColdSize { // each entry would end after its first write
		return 1
	}
	return left / thawDivisor
}

// recentThaws estimates the bytes that writes have thawed since the members last reported their memory. It assumes that
// the same values are cold on the other members as on this node.
type recentThaws struct {
	start             time.Time // of the current period, which lasts reportLag
	previous, current int64     // the totals at the start of the last two periods
}

// update takes the total of the bytes thawed so far, and returns how much it has grown in the current and the previous
// period.
func (r *recentThaws) update(total int64, now time.Time) int64 {
	switch age := now.Sub(r.start); {
	case age >= 2*reportLag, total < r.current:
		*r = recentThaws{now, total, total}
	case age >= reportLag:
		*r = recentThaws{now, r.current, total}
	}
	return total - r.previous
}
