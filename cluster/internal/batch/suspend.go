package batch

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
)

// HasSuspended reports whether Take has set aside any proposals. The caller must then call Resume periodically.
func (q *Queue) HasSuspended() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.suspended) > 0
}

// Resume requeues the suspended proposals whose leases were renewed, with a new deadline. It fails those whose leases have
// expired with api.ErrExpired.
func (q *Queue) Resume(deadline time.Time) {
	var lapsed, expired []*Item
	q.mu.Lock()
	stateOf, before := q.checkLeases(), len(q.items)
	for _, it := range q.suspended {
		switch stateOf(it) {
		case lease.Valid:
			it.Deadline, q.items = deadline, append(q.items, it)
			q.updateTotals(it, 1)
		case lease.Lapsed:
			lapsed = append(lapsed, it)
		case lease.Expired:
			expired = append(expired, it)
		}
	}
	resumed := len(q.items) > before
	q.suspended = lapsed
	q.mu.Unlock()
	if q.Refuse(expired, api.ErrExpired); resumed {
		q.notify(0)
	}
}

// suspendLapsed sets aside the groups whose leases are not valid. It skips locked groups, because their earlier
// proposals are in flight and may still return to the queue. q.mu must be held.
func (q *Queue) suspendLapsed() {
	stateOf := q.checkLeases()
	q.retainIf(func(it *Item) bool {
		if it.group.locked || stateOf(it) == lease.Valid {
			return true
		}
		q.suspended = append(q.suspended, it)
		return false
	})
}

// checkLeases returns a function that returns the lease state of an item. The function reads each group's lease only
// once, so a concurrent renewal cannot give the proposals of one group different states. q.mu must be held while the
// function is in use.
func (q *Queue) checkLeases() func(*Item) lease.State {
	q.leaseChecks++
	now := lease.Now()
	return func(it *Item) lease.State {
		g := it.group
		if g.checked != q.leaseChecks {
			g.checked, g.lease = q.leaseChecks, it.Lease.State(now)
		}
		return g.lease
	}
}
