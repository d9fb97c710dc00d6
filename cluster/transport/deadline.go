package transport

import (
	"context"
	"sync"
	"time"
)

// minFollowedSize is the size from which a request's deadline follows the peer's intake. A smaller request meets the
// fixed deadline on any usable link.
const minFollowedSize = 16 << 10

// intakeFollower extends the deadlines of a connection while data keeps arriving at the peer. The sender cannot see
// that by itself, because socket buffers hold megabytes. A nil intakeFollower does nothing.
type intakeFollower struct {
	c *raftConn

	mu    sync.Mutex  // guards the fields below
	timer *time.Timer // nil once stopped
	steps uint64      // Intake.Steps at the previous poll
}

// followIntake starts an intakeFollower for a request of the given size. The caller must stop it when the request
// has ended. A request that takes under a quarter of the RPC timeout causes no poll.
func (c *raftConn) followIntake(size int) *intakeFollower {
	if size < minFollowedSize || c.r.t.cfg.IntakeOf == nil {
		return nil
	}
	f := &intakeFollower{c: c}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer = time.AfterFunc(c.r.t.limits.rpc/4, func() { c.r.t.spawn(f.poll) })
	return f
}

func (f *intakeFollower) poll() {
	t := f.c.r.t
	ctx, cancel := context.WithTimeout(t.ctx, t.limits.rpc/2)
	defer cancel()
	intake := t.cfg.IntakeOf(ctx, f.c.id)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer == nil {
		return
	}
	if intake != nil && intake.Steps != f.steps {
		f.steps = intake.Steps
		f.c.link.SetDeadline(time.Now().Add(t.limits.rpc))
	}
	f.timer.Reset(t.limits.rpc / 4)
}

func (f *intakeFollower) stop() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer.Stop()
	f.timer = nil
}
