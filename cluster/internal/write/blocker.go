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
// the command was canceled.
func (ws *Blocker) Begin(p api.Proposal) (cancel func()) {
	w := blocking.NewWaiter(p, batch.Size(&p.Proposal))
	if w.Size > batch.Whole {
		p.Done(nil, api.ErrTooLarge)
	} else if p.Commands[0].Read {
		ws.read(w)
	} else if err := ws.Proposer.checkWritable(); err != nil {
		p.Done(nil, err)
	} else if ws.enlist(w) == neverBlocks {
		ws.Proposer.Submit([]api.Proposal{p})
	}
	ws.Outbox.blockedLinger.Come(1)
	return func() { ws.Outbox.Waiters.TakeBack(w) }
}

// waitState is the result of trying to block a command.
type waitState uint8

const (
	neverBlocks waitState = iota // the command never blocks
	notBlocked                   // it has data to read, or invalid arguments
	blocked                      // it was added to the wait list, or rejected
)

// enlist adds a command to the wait list if it must block. A write is added even if it need not
// block, and the next entry serves it. It also joins the next entry if the local state may be
// stale, because a key of the wrong type would never wake it.
func (ws *Blocker) enlist(w *blocking.Waiter) (n waitState) {
	var err error
	stale := !w.Commands[0].Read && ws.behind() // reads have passed a barrier
	ws.Machine.Await(&w.Proposal.Proposal, ws.Clock.Now(), func(want *fsm.Wait, run bool) {
		switch {
		case want == nil:
		case run && w.Commands[0].Read:
			n = notBlocked
		default:
			n = blocked
			err = ws.Outbox.Waiters.Add(w, want, run || stale)
		}
	})
	if err != nil {
		w.Done(nil, err)
	}
	return n
}

// behind reports whether an acknowledged write may not be applied locally yet. It could have been
// acknowledged by an earlier leader, or by a forwarding follower that applied it first.
func (ws *Blocker) behind() bool {
	if _, ok := ws.Leadership.Serving(); !ok {
		return !ws.Lifecycle.Standalone()
	}
	committed := ws.State.Raft.Load().CommitIndex()
	return ws.State.Applied.Index.Load() < committed && ws.Machine.Applied().Index < committed
}

// read serves an XREAD immediately if it has data, and otherwise blocks it on later changes.
func (ws *Blocker) read(w *blocking.Waiter) {
	at, err := ws.Reader.LeaderBarrier(ws.Tasks.Ctx)
	for reply := resp.NewWriter(w.Proto, nil); err == nil; reply.Reset(w.Proto) {
		need := ws.enlist(w)
		if need == blocked {
			return
		}
		err = ws.Machine.Read(&w.Proposal.Proposal, at, reply)
		switch {
		case errors.Is(err, fsm.ErrTickNeeded):
			err = ws.Proposer.ReachTick(ws.Tasks.Ctx, at)
		case err == nil && (need == neverBlocks || !isNull(reply.Bytes())): // a null means the data vanished after enlist
			w.Done(reply.Bytes(), nil)
			return
		}
	}
	w.Done(nil, err)
}

// isNull reports whether reply is a RESP2 null array or a RESP3 null.
func isNull(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("*-1")) || bytes.HasPrefix(reply, []byte("_"))
}
