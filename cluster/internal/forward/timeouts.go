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
	if now.Sub(f.slowAt) <= linkWait { // a new feed's fence waits behind the slow entry, although there is a leader
		linkWait = max(linkWait, f.o.OutcomeWait)
	}
	unlinked, lost, uses := f.link == nil && len(f.queue)+len(f.sent) > 0, f.linkChanged, len(f.keyAccesses) > 0
	slow := now.Sub(f.slowAt) <= f.o.OutcomeWait // the outcome is only late, as it is for the leader's own clients
	stalled := !slow && f.numDue > 0 && now.Sub(f.appliedAt) > f.o.OutcomeWait
	queued := now.Sub(f.backlog.confirmed) <= lagFactor*f.o.OutcomeWait
	checkLag := !slow && !queued && f.numDue > 0 && now.Sub(f.lagCheckedAt) >= time.Second // it visits every proposal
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

// backlog tells a long queue at the leader from a lagging follower. The leader reports committed indexes at which it
// still holds proposals of this node. A report counts once this node has applied its index.
type backlog struct {
	confirmed time.Time // when the last report that counts arrived
	index     uint64    // of the report that does not count yet, or 0
	arrived   time.Time // when that report arrived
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

// Overdue reports whether a proposal that expects a prompt outcome has been queued or sent for longer than limit.
// Waiting for the window does not count, because the sent proposals show how fast the leader is.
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
