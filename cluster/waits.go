package cluster

import (
	"bytes"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// waits takes the blocking commands that may have to wait.
type waits struct {
	*core
	clock      *clock.Clock
	leadership *leadership
	outbox     *outbox
	proposer   *proposer
	reader     *reader
}

// begin takes a command; see Node.Wait.
func (ws *waits) begin(p api.Proposal) (takeBack func()) {
	w := blocking.NewWaiter(p, batch.Size(&p.Proposal))
	if w.Size > batch.Whole {
		p.Done(nil, api.ErrTooLarge)
	} else if p.Commands[0].Read {
		ws.read(w)
	} else if err := ws.proposer.refusal(); err != nil {
		p.Done(nil, err)
	} else if ws.enlist(w) == never {
		ws.proposer.submit([]api.Proposal{p})
	}
	ws.outbox.takers.Come(1)
	return func() { ws.outbox.waiters.TakeBack(w) }
}

// need says whether a command has to wait.
type need uint8

const (
	never  need = iota // it does not wait, whatever it finds
	notNow             // it finds something, or its arguments are wrong
	now                // it is in the list, or was refused
)

// enlist puts a command into the list of waiters if it has to wait. One that changes
// something comes there even if it does not have to: the next entry answers it. It also goes into
// that entry if the look may be stale, because a key of the wrong type wakes nobody later.
func (ws *waits) enlist(w *blocking.Waiter) (n need) {
	var err error
	stale := !w.Commands[0].Read && ws.behind() // a read has passed a barrier
	ws.machine.Await(&w.Proposal.Proposal, ws.clock.Now(), func(want *fsm.Wait, run bool) {
		switch {
		case want == nil:
		case run && w.Commands[0].Read:
			n = notNow
		default:
			n = now
			err = ws.outbox.waiters.Add(w, want, run || stale)
		}
	})
	if err != nil {
		w.Done(nil, err)
	}
	return n
}

// behind reports whether a write may have been acknowledged that is not applied here: by an
// earlier leader, or by a follower that has applied its client's entry first.
func (ws *waits) behind() bool {
	if _, ok := ws.leadership.serving(); !ok {
		return !ws.leadership.lifecycle.alone()
	}
	committed := ws.raft.Load().CommitIndex()
	return ws.applied.index.Load() < committed && ws.machine.Applied().Index < committed
}

// read answers an XREAD that finds something. Otherwise it waits for what comes after the
// present state.
func (ws *waits) read(w *blocking.Waiter) {
	at, err := ws.reader.leaderBarrier(ws.ctx)
	for reply := resp.NewWriter(w.Proto, nil); err == nil; reply.Reset(w.Proto) {
		need := ws.enlist(w)
		if need == now {
			return
		}
		err = ws.machine.Read(&w.Proposal.Proposal, at, reply)
		switch {
		case errors.Is(err, fsm.ErrTickNeeded):
			err = ws.proposer.reachTick(ws.ctx, at)
		case err == nil && (need == never || !isNull(reply.Bytes())): // otherwise it has gone since the first look
			w.Done(reply.Bytes(), nil)
			return
		}
	}
	w.Done(nil, err)
}

// isNull reports whether a reply is the null of a command that found nothing.
func isNull(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("*-1")) || bytes.HasPrefix(reply, []byte("_"))
}
