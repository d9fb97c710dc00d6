package cluster

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// sweep fails proposals that have waited too long for a leader. That includes clients blocked on a
// key, since this node may be partitioned.
func (p *proposer) sweep() {
	led := time.Now()
	for known := false; p.tasks.ctx.Err() == nil; {
		p.tasks.awaitTick(!known || p.outbox.queue.Len() > 0 || p.outbox.waiters.Due() || p.disk.hung(), sweepInterval)
		knew := known
		if _, _, known = p.leadership.leader(); known || knew {
			led = time.Now()
		} else if p.outbox.waiters.Any() && time.Since(led) > p.leaderWait {
			p.outbox.waiters.Refuse(api.ErrNoLeader, p.leaderWait)
		}
		p.outbox.forwarded.Sweep(time.Now(), p.state.applied.index.Load())
		if late := p.outbox.queue.TakeExpired(time.Now()); len(late) > 0 {
			p.outbox.queue.Refuse(late, api.ErrNoLeader)
		}
		if _, ok := p.leadership.serving(); ok && !p.outbox.waiters.Due() || p.outbox.queue.Len() == 0 && !p.outbox.waiters.Any() {
			continue
		}
		p.state.changed.Broadcast() // nothing signals a restored leader connection or freed disk space
		if err := p.leadership.checkLeader(); err != nil && p.disk.hung() {
			p.outbox.rejectAll(err) // the run goroutine is blocked on the disk
		}
	}
}

// expire proposes an entry soon after a key expires or the wall clock is stepped, and while keys
// must be evicted. This frees memory and hides expired keys on followers even in an idle cluster.
func (p *proposer) expire() {
	for p.tasks.ctx.Err() == nil {
		moved, changed := p.state.applied.C(), p.state.changed.C()
		if _, ok := p.leadership.serving(); !ok {
			moved = nil
		} else if p.proposeDue() {
			p.tasks.ticker.Await(p.tasks.ctx, sweepInterval)
			continue
		}
		select {
		case <-p.tasks.ticker.Next(idleInterval): // nothing signals a wall clock step
			continue
		case <-moved:
		case <-changed:
		case <-p.tasks.ctx.Done():
		}
		p.tasks.ticker.Await(p.tasks.ctx, sweepInterval)
	}
}

// proposeDue advances the log clock until nothing is due. It reports whether something may fall due
// within the idle interval.
func (p *proposer) proposeDue() (soon bool) {
	for now := p.clock.Now(); p.tasks.ctx.Err() == nil; {
		due, ok := p.machine.NextDue()
		if _, _, set := p.clock.Stamp(); !set && (!ok || due > now) && !p.overfull() {
			return ok && due <= now+idleInterval.Milliseconds()
		}
		if p.reachTick(p.tasks.ctx, max(min(due, now), p.machine.Now()+1)) != nil {
			break
		}
	}
	return true
}

// overdue reports whether an expiry is long past but not yet in the log, as after a period without
// a leader. This matters to followers running older binaries, which judge expiry by the log clock.
func (p *proposer) overdue() bool {
	due, ok := p.machine.NextDue()
	return ok && due <= p.clock.Now()-maxExpiryLag.Milliseconds()
}

// reachTick waits until the log clock reaches now. Any entry advances the clock; an empty entry is
// proposed if necessary.
func (p *proposer) reachTick(ctx context.Context, now int64) error {
	for {
		moved, changed := p.state.applied.C(), p.state.changed.C()
		if p.machine.Now() >= now {
			return nil
		}
		if _, ok := p.leadership.serving(); !ok {
			if err := p.leadership.checkLeader(); err != nil {
				return err
			}
			return api.ErrNoLeader
		}
		storeMax(&p.tick, now)
		select {
		case p.tickC <- struct{}{}:
		default:
		}
		select {
		case <-moved:
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-p.tasks.ctx.Done():
			return api.ErrShutdown
		}
	}
}
