package write

import (
	"bytes"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// Blocker handles blocking commands on the leader.
type Blocker struct {
	State   *replica.State
	Tasks   *task.Group
	Machine *fsm.Machine

	Lifecycle  Lifecycle
	Clock      *clock.Clock
	Leadership Leadership
	Outbox     *Outbox
	Proposer   *Proposer
	Reader     Reader
}

// Begin submits a blocking command. p.Done is called exactly once, with neither reply nor error if
// the command was canceled. A command above 1 MiB needs BeginLarge.
func (b *Blocker) Begin(p api.Proposal) (cancel func()) {
	w := blocking.NewWaiter(p, batch.Size(&p.Proposal))
	if w.Size > batch.MaxUnchunked {
		p.Done(nil, api.ErrTooLarge)
	} else if p.Commands[0].Read {
		b.read(w)
	} else if err := b.Proposer.checkWritable(nil); err != nil {
		p.Done(nil, err)
	} else if b.enlist(w) == neverBlocks {
		b.Proposer.Submit([]api.Proposal{p})
	}
	b.Outbox.blockedLinger.Arrive(1)
	return func() { b.Outbox.Waiters.Cancel(w) }
}

// waitState is the result of trying to block a command.
type waitState uint8

const (
	neverBlocks waitState = iota // the command never blocks
	notBlocked                   // it has data to read, or invalid arguments
	blocked                      // it was added to the wait list, or rejected
)

// enlist adds a command to the wait list if it must block. A write command is added even if it
// could run now, and the next log entry executes it. A write is also put in the next entry if the
// local state may be stale: the key might by now have the wrong type, in which case nothing would
// ever wake the command.
func (b *Blocker) enlist(w *blocking.Waiter) (n waitState) {
	var err error
	stale := !w.Commands[0].Read && b.mayBeStale() // read commands have already passed a read barrier
	fits := b.Outbox.Waiters.Fits(w, b.Proposer.freeMemory)
	b.Machine.Await(&w.Proposal.Proposal, b.Clock.Now(), func(want *fsm.Wait, run bool) {
		switch {
		case want == nil:
		case run && w.Commands[0].Read:
			n = notBlocked
		case !run && !fits: // the follower sends it again later
			n, err = blocked, api.ErrOverloaded
		default:
			n = blocked
			err = b.Outbox.Waiters.Add(w, want, run || stale)
		}
	})
	if err != nil {
		w.Done(nil, err)
	}
	return n
}

// mayBeStale reports whether an acknowledged write may not be applied locally yet. The write could
// have been acknowledged by an earlier leader, or by a forwarding follower that applied it first.
func (b *Blocker) mayBeStale() bool {
	if _, ok := b.Leadership.Serving(); !ok {
		return !b.Lifecycle.Standalone()
	}
	committed := b.State.Raft.Load().CommitIndex()
	return b.State.Applied.Index.Load() < committed && b.Machine.Applied().Index < committed
}

// read serves an XREAD immediately if there is data to return, and otherwise blocks it until the
// stream changes.
func (b *Blocker) read(w *blocking.Waiter) {
	at, err := b.Reader.LeaderBarrier(b.Tasks.Ctx)
	for reply := resp.NewWriter(w.Proto, nil); err == nil; reply.Reset(w.Proto) {
		need := b.enlist(w)
		if need == blocked {
			return
		}
		err = b.Machine.Read(&w.Proposal.Proposal, at, reply)
		switch {
		case errors.Is(err, fsm.ErrTickNeeded):
			err = b.Proposer.AdvanceLogClock(b.Tasks.Ctx, at)
		case err == nil && (need == neverBlocks || !isNull(reply.Bytes())): // a null means the data vanished after enlist
			w.Done(reply.Bytes(), nil)
			return
		}
	}
	w.Done(nil, err)
}

// isNull reports whether reply is a null in RESP2 or RESP3.
func isNull(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("*-1")) || bytes.HasPrefix(reply, []byte("$-1")) || bytes.HasPrefix(reply, []byte("_"))
}
