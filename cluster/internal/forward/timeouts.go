package forward

import (
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Sweep times out proposals and flushes key accesses. Call it several times a second with the
// applied index, and with whether this node or the leader is applying an entry.
func (f *Follower) Sweep(now time.Time, applied uint64, applying bool) {
	f.mu.Lock()
	if applied != f.applied {
		f.applied, f.appliedAt = applied, now
	} else if applying {
		f.slowAt = now
	}
	f.backlog.advance(applied)
	linkWait := f.o.LeaderWait
	// A new link cannot be set up until its fence is applied, and the fence waits behind the slow entry. So wait longer
	// before concluding that there is no leader.
	if now.Sub(f.slowAt) <= linkWait {
		linkWait = max(linkWait, f.o.OutcomeWait)
	}
	unlinked, lost, uses := f.link == nil && len(f.queue)+len(f.sent) > 0, f.linkChanged, len(f.keyAccesses) > 0
	// Behind a slow entry, outcomes are late rather than lost. The leader's own clients wait for them too.
	slow := now.Sub(f.slowAt) <= f.o.OutcomeWait
	stalled := !slow && f.numDue > 0 && now.Sub(f.appliedAt) > f.o.OutcomeWait
	queued := now.Sub(f.backlog.confirmed) <= lagFactor*f.o.OutcomeWait
	// The lag check visits every proposal, so it runs at most once a second.
	checkLag := !slow && !queued && f.numDue > 0 && now.Sub(f.lagCheckedAt) >= time.Second
	if checkLag {
		f.lagCheckedAt = now
	}
	f.mu.Unlock()
	if uses {
		f.signal()
	}
	if unlinked && now.Sub(lost) > linkWait {
		f.failIf(func(g *group) bool { return f.link == nil && !g.sent && now.Sub(g.since) > linkWait }, f.explain(api.ErrNoLeader))
	}
	if unlinked && !slow && now.Sub(lost) > f.o.OutcomeWait {
		f.failIf(func(g *group) bool { return f.link == nil && g.sent }, f.explain(api.ErrUnknownOutcome))
	}
	if stalled {
		gaveUp := f.failIf(func(g *group) bool {
			return g.sent && (!g.blocking || g.canceled) && now.Sub(g.since) > f.o.OutcomeWait
		}, f.explain(api.ErrUnknownOutcome))
		if gaveUp {
			f.failQueuedBehind(now)
		}
	} else if checkLag {
		f.failIf(func(g *group) bool {
			return g.sent && (!g.blocking || g.canceled) && !g.large() && now.Sub(g.since) > lagFactor*f.o.OutcomeWait
		}, f.explain(api.ErrUnknownOutcome))
	}
}

// failQueuedBehind is called when sent proposals have timed out. It fails the unsent ones that have waited as long.
func (f *Follower) failQueuedBehind(now time.Time) {
	f.failIf(func(g *group) bool {
		return !g.sent && !g.blocking && now.Sub(g.since) > f.o.OutcomeWait
	}, f.explain(api.ErrNoLeader))
}

// lagFactor times Options.OutcomeWait is how long a sent proposal waits while this node applies earlier entries.
// Time in the leader's queue does not count.
const lagFactor = 3

// backlog distinguishes a long queue at the leader from lag on this follower. The leader reports committed indexes at
// which proposals of this node are still in its queue. A report is confirmed once this node has applied its index,
// which shows that this node is keeping up.
type backlog struct {
	confirmed time.Time // arrival time of the last confirmed report
	index     uint64    // index of the unconfirmed report, or 0
	arrived   time.Time // arrival time of the unconfirmed report
}

func (b *backlog) report(index uint64, now time.Time) {
	if b.index == 0 {
		b.index, b.arrived = index, now
	}
}

func (b *backlog) advance(applied uint64) {
	if b.index != 0 && applied >= b.index {
		*b = backlog{confirmed: b.arrived}
	}
}

// Overdue reports whether a proposal that expects a prompt outcome has been queued or sent for longer than limit. A
// queued proposal is ignored while its lane has sent proposals. It may just be waiting for space in the window, and the
// sent proposals already show whether the leader is slow.
func (f *Follower) Overdue(limit time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.numDue == 0 {
		return false
	}
	before := time.Now().Add(-limit)
	overdue := func(g *group) bool { return len(g.ps) > 0 && !g.blocking && g.since.Before(before) }
	for _, g := range f.sent {
		if overdue(g) {
			return true
		}
	}
	return slices.ContainsFunc(f.queue, func(g *group) bool { return overdue(g) && f.sentBytes[g.lane()] == 0 })
}
