package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// sweep refuses proposals that have waited too long. A client that waits for a key waits for
// a leader as long as others do. This node may have been cut off from one.
func (p *proposer) sweep() {
	led := time.Now()
	for known := false; p.ctx.Err() == nil; {
		p.awaitBeat(!known || p.outbox.queue.Len() > 0 || p.outbox.waiters.Due() || p.disk.hangs(), sweepPause)
		knew := known
		if _, _, known = p.leadership.leader(); known || knew {
			led = time.Now()
		} else if p.outbox.waiters.Any() && time.Since(led) > p.cfg.LeaderWait {
			p.outbox.waiters.Refuse(api.ErrNoLeader, p.cfg.LeaderWait)
		}
		p.outbox.relayed.Sweep(time.Now(), p.applied.index.Load())
		if late := p.outbox.queue.TakeExpired(time.Now()); len(late) > 0 {
			p.outbox.queue.Refuse(late, api.ErrNoLeader)
		}
		if _, ok := p.leadership.serving(); ok && !p.outbox.waiters.Due() || p.outbox.queue.Len() == 0 && !p.outbox.waiters.Any() {
			continue
		}
		p.changed.Broadcast() // nobody tells that there is a connection to the leader again, or room on the disk
		if err := p.leadership.elsewhere(); err != nil && p.disk.hangs() {
			p.outbox.refuse(err) // the proposer cannot do it: it waits for the disk
		}
	}
}

// expire logs the time soon after something is due or the wall clock was set, and while keys are
// to be evicted. So expired keys free their memory, and followers stop showing them, in an idle
// cluster too.
func (p *proposer) expire() {
	for p.ctx.Err() == nil {
		moved, changed := p.applied.C(), p.changed.C()
		if _, ok := p.leadership.serving(); !ok {
			moved = nil
		} else if p.logDue() {
			p.cfg.Ticker.Await(p.ctx, sweepPause)
			continue
		}
		select {
		case <-p.cfg.Ticker.Next(calmPause): // nobody tells that the wall clock was set
			continue
		case <-moved:
		case <-changed:
		case <-p.ctx.Done():
		}
		p.cfg.Ticker.Await(p.ctx, sweepPause)
	}
}

// logDue logs the time until nothing is due. It reports whether something may be due before
// calmPause is over.
func (p *proposer) logDue() (soon bool) {
	for now := p.clock.Now(); p.ctx.Err() == nil; {
		due, ok := p.machine.NextDue()
		if _, _, set := p.clock.Stamp(); !set && (!ok || due > now) && !p.overfull() {
			return ok && due <= now+calmPause.Milliseconds()
		}
		if p.reachTick(p.ctx, max(min(due, now), p.machine.Now()+1)) != nil {
			break
		}
	}
	return true
}

// longDue is when something should have been logged as expired: expire is late.
const longDue = 200 * time.Millisecond

// overdue reports whether the log lacks what expired long ago. Older programs decide on a follower
// by the log's time what exists, and if there was no leader for long, that is behind.
func (p *proposer) overdue() bool {
	due, ok := p.machine.NextDue()
	return ok && due <= p.clock.Now()-longDue.Milliseconds()
}

// reachTick returns once the logged clock has reached now. Any entry does that. If none is under
// way, this has one proposed.
func (p *proposer) reachTick(ctx context.Context, now int64) error {
	for {
		moved, changed := p.applied.C(), p.changed.C()
		if p.machine.Now() >= now {
			return nil
		}
		if _, ok := p.leadership.serving(); !ok {
			if err := p.leadership.elsewhere(); err != nil {
				return err
			}
			return api.ErrNoLeader
		}
		raise(&p.tick, now)
		select {
		case p.tickC <- struct{}{}:
		default:
		}
		select {
		case <-moved:
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-p.ctx.Done():
			return api.ErrShutdown
		}
	}
}

// raise sets v to at least x.
func raise(v *atomic.Int64, x int64) {
	for old := v.Load(); old < x && !v.CompareAndSwap(old, x); old = v.Load() {
	}
}
