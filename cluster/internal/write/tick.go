package write

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// Sweep fails proposals that have waited too long for a leader. That includes clients blocked on a
// key, since this node may be partitioned.
func (p *Proposer) Sweep() {
	lastLeaderAt := time.Now()
	for known := false; p.Tasks.Ctx.Err() == nil; {
		p.Tasks.AwaitTick(!known || p.Outbox.Queue.Len() > 0 || p.Outbox.Waiters.Due() || p.Disk.Hung(), replica.SweepInterval)
		knew := known
		leader, _, ok := p.Leadership.Leader()
		if known = ok; known || knew {
			lastLeaderAt = time.Now()
		} else if p.Outbox.Waiters.Any() && time.Since(lastLeaderAt) > p.LeaderWait {
			p.Outbox.Waiters.Refuse(api.ErrNoLeader, p.LeaderWait)
		}
		p.Outbox.Forwarded.Sweep(time.Now(), p.State.Applied.Index.Load(), p.Outbox.Queue.IsBusy() || p.Peers.Busy(leader.ID))
		if late := p.Outbox.Queue.TakeExpired(time.Now()); len(late) > 0 {
			p.Outbox.Queue.Refuse(late, api.ErrNoLeader)
		}
		if _, ok := p.Leadership.Serving(); ok && !p.Outbox.Waiters.Due() || p.Outbox.Queue.Len() == 0 && !p.Outbox.Waiters.Any() {
			continue
		}
		p.State.Changed.Broadcast() // poll, because no event signals a restored leader connection or freed disk space
		if err := p.Leadership.CheckLeader(); err != nil && p.Disk.Hung() {
			p.Outbox.rejectAll(err) // the run goroutine is blocked on the disk
		}
	}
}

// Expire proposes an entry soon after a key expires or the wall clock jumps, and whenever keys must
// be evicted. This frees memory and hides expired keys on followers even in an idle cluster.
func (p *Proposer) Expire() {
	for p.Tasks.Ctx.Err() == nil {
		moved, changed := p.State.Applied.C(), p.State.Changed.C()
		if _, ok := p.Leadership.Serving(); !ok {
			moved = nil
		} else if p.proposeDue() {
			p.Tasks.Ticker.Await(p.Tasks.Ctx, replica.SweepInterval)
			continue
		}
		select {
		case <-p.Tasks.Ticker.Next(task.IdleInterval): // poll, because no event signals a wall clock jump
			continue
		case <-moved:
		case <-changed:
		case <-p.Tasks.Ctx.Done():
		}
		p.Tasks.Ticker.Await(p.Tasks.Ctx, replica.SweepInterval)
	}
}

// proposeDue proposes entries until no expiry, eviction or clock adjustment is pending. It reports
// whether another may become due within task.IdleInterval.
func (p *Proposer) proposeDue() (soon bool) {
	for now := p.Clock.Now(); p.Tasks.Ctx.Err() == nil; {
		due, ok := p.Machine.NextDue()
		if _, _, set := p.Clock.Stamp(); !set && (!ok || due > now) && !p.needsEviction() {
			return ok && due <= now+task.IdleInterval.Milliseconds()
		}
		if p.AdvanceLogClock(p.Tasks.Ctx, max(min(due, now), p.Machine.Now()+1)) != nil {
			break
		}
	}
	return true
}

// Overdue reports whether a key expired long ago but the log clock has not yet reached its expiry
// time, as happens after a period without a leader. This matters to followers running older
// binaries, which judge expiry by the log clock.
func (p *Proposer) Overdue() bool {
	due, ok := p.Machine.NextDue()
	return ok && due <= p.Clock.Now()-replica.MaxExpiryLag.Milliseconds()
}

// AdvanceLogClock waits until the log clock reaches now. Any entry advances the clock; an empty
// entry is proposed if necessary.
func (p *Proposer) AdvanceLogClock(ctx context.Context, now int64) error {
	for {
		moved, changed := p.State.Applied.C(), p.State.Changed.C()
		if p.Machine.Now() >= now {
			return nil
		}
		if _, ok := p.Leadership.Serving(); !ok {
			if err := p.Leadership.CheckLeader(); err != nil {
				return err
			}
			return api.ErrNoLeader
		}
		task.StoreMax(&p.wantedLogClock, now)
		select {
		case p.tickC <- struct{}{}:
		default:
		}
		select {
		case <-moved:
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-p.Tasks.Ctx.Done():
			return api.ErrShutdown
		}
	}
}
