package write

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// Sweep fails proposals that have waited too long for a leader. That includes clients blocked on a
// key, since this node may be partitioned. It also resumes or fails the proposals whose leases have lapsed.
func (p *Proposer) Sweep() {
	lastLeaderAt := time.Now()
	for known := false; p.Tasks.Ctx.Err() == nil; {
		suspended := p.Outbox.Queue.HasSuspended() || p.Outbox.Waiters.HasSuspended()
		p.Tasks.AwaitTick(!known || suspended || p.Outbox.Queue.Len() > 0 || p.Outbox.Waiters.Due() || p.Disk.Hung(), replica.SweepInterval)
		p.Outbox.Queue.Resume(time.Now().Add(p.LeaderWait))
		p.Outbox.Waiters.Resume()
		knew := known
		leader, _, ok := p.Leadership.Leader()
		if known = ok; known || knew {
			lastLeaderAt = time.Now()
		} else if p.Outbox.Waiters.Any() && time.Since(lastLeaderAt) > p.LeaderWait {
			p.Outbox.Waiters.Refuse(p.Outbox.Explain(api.ErrNoLeader), p.LeaderWait)
		}
		p.Outbox.Forwarded.Sweep(time.Now(), p.State.Applied.Index.Load(), p.Outbox.Queue.IsBusy() || p.Peers.Busy(leader.ID))
		if late := p.Outbox.Queue.TakeExpired(time.Now()); len(late) > 0 {
			p.Outbox.Queue.Refuse(late, p.Outbox.Explain(api.ErrNoLeader))
		}
		p.abortOverdue()
		if p.State.Applied.Stuck.Load() {
			p.Outbox.abandonApplying()
		}
		if _, ok := p.Leadership.Serving(); ok && !p.Outbox.Waiters.Due() || p.Outbox.Queue.Len() == 0 && !p.Outbox.Waiters.Any() {
			continue
		}
		p.State.Changed.Broadcast() // poll, because no event signals a restored leader connection or freed disk space
		if err := p.Leadership.CheckLeader(); err != nil && (p.Disk.Hung() || p.State.Applied.Overtaken.Load()) {
			p.Outbox.rejectAll(err) // the run goroutine is waiting for the disk or the applier
		}
	}
}

// abortOverdue fails the entries in flight that have not committed within replica.OutcomeTimeout. Raft itself waits as
// long as this node leads. Time in which this process is paused or applies an entry does not count.
func (p *Proposer) abortOverdue() {
	for _, f := range p.Outbox.entries() {
		r, now := p.State.Raft.Load(), max(p.Disk.Now(), 1)
		committed := r.State() == raft.Leader && r.CommitIndex() >= r.LastIndex()
		switch {
		case f.waitingSince == 0 || committed || p.Outbox.Queue.IsBusy():
			f.waitingSince = now
		case now-f.waitingSince >= replica.OutcomeTimeout && p.Outbox.take(f):
			p.Outbox.abandon(f, p.Outbox.Explain(api.ErrUnknownOutcome))
			close(f.done)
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
// entry is proposed if necessary. It gives up after replica.OutcomeTimeout, unless an entry is being applied.
func (p *Proposer) AdvanceLogClock(ctx context.Context, now int64) error {
	var late <-chan time.Time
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
		if late == nil {
			late = time.After(replica.OutcomeTimeout)
		}
		select {
		case <-moved:
		case <-changed:
		case <-late:
			if late = nil; !p.Outbox.Queue.IsBusy() {
				return p.Outbox.Explain(api.ErrNoLeader)
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-p.Tasks.Ctx.Done():
			return api.ErrShutdown
		}
	}
}
