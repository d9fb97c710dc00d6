package write

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
)

// largeWaitInterval is how often the keys of a large blocking command are checked for data.
const largeWaitInterval = 50 * time.Millisecond

// IsLargeWait reports whether a blocking command is too large for the wait list, whose commands must fit into one entry.
func IsLargeWait(p *api.Proposal) bool { return batch.Size(&p.Proposal) > batch.MaxUnchunked }

// BeginLarge is like Begin for a command for which IsLargeWait is true, and works on any node. It polls the local state,
// and passes the command to submit as an ordinary write whenever there seems to be data. The clients in the wait list are
// therefore served first.
func (b *Blocker) BeginLarge(p api.Proposal, submit func([]api.Proposal)) (cancel func()) {
	ctx, cancel := context.WithCancel(b.Tasks.Ctx)
	go func() {
		defer cancel()
		for {
			if ready, err := b.awaitData(ctx, &p); !ready {
				p.Done(nil, err)
				return
			}
			if tryLarge(p, submit) {
				return
			}
			sleep.For(ctx, largeWaitInterval)
		}
	}()
	return cancel
}

// awaitData waits until the command would not block here. If it was canceled, ready is false and err is nil.
func (b *Blocker) awaitData(ctx context.Context, p *api.Proposal) (ready bool, err error) {
	var checked fsm.Position
	for recheck, leaderAt := true, time.Now(); ctx.Err() == nil; sleep.For(ctx, largeWaitInterval) {
		if err := b.checkServable(p); err != nil {
			return false, err
		}
		if _, _, known := b.Leadership.Leader(); known || b.Lifecycle.Standalone() {
			leaderAt = time.Now()
		} else if time.Since(leaderAt) > b.Proposer.LeaderWait {
			return false, b.Outbox.Explain(api.ErrNoLeader)
		}
		if applied := b.Machine.Applied(); recheck || applied != checked {
			checked = applied
			b.Machine.Await(&p.Proposal, b.Clock.Now(), func(want *fsm.Wait, run bool) {
				ready, recheck = run, want != nil && want.Claims // with CLAIM, entries become available as time passes
			})
		}
		if ready {
			return true, nil
		}
	}
	if b.Tasks.Ctx.Err() != nil {
		return false, api.ErrShutdown
	}
	return false, nil
}

// checkServable returns an error if the command must wait at another node.
func (b *Blocker) checkServable(p *api.Proposal) error {
	if p.Forward {
		return b.Leadership.CheckReadable()
	}
	return b.Leadership.CheckLeader()
}

// tryLarge runs a blocking command without blocking. It calls p.Done and returns true, unless the command found no data.
func tryLarge(p api.Proposal, submit func([]api.Proposal)) bool {
	answered, done := make(chan bool, 1), p.Done
	p.Done = func(reply []byte, err error) {
		final := err != nil || !isNull(reply)
		if final {
			done(reply, err)
		}
		answered <- final
	}
	submit([]api.Proposal{p})
	return <-answered
}
