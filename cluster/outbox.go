package cluster

import (
	"context"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// outbox has this node's unanswered proposals: those that wait for the next entry, those
// that wait for something to come, those in the entry that is on its way, and those that another
// node is to log.
type outbox struct {
	queue   *batch.Queue
	waiters *blocking.List
	relayed *forward.Follower
	crowd   *batch.Linger          // the clients whose proposals wait
	takers  *batch.Linger          // those with blocking commands, which may have to work before they come again
	flight  atomic.Pointer[flight] // the entry on its way
	held    atomic.Bool            // nothing is proposed, because leadership is being transferred
	sealed  atomic.Bool            // nothing is proposed any more, because this process ends
}

func newOutbox(c *core) *outbox {
	o := &outbox{crowd: batch.NewLinger(), takers: batch.NewLinger(), waiters: blocking.New(maxQueued)}
	c.machine.OnSignals(o.waiters)
	o.queue = batch.New(maxQueued, func() int { return maxProposal(c.version()) }, o.crowd.Come)
	o.relayed = forward.NewFollower(forward.Options{
		Committed: func(ctx context.Context, term, index uint64) { c.trans.Committed(ctx, term, index) },
		Await:     c.awaitApplied, Version: c.machine.Version, LeaderWait: c.cfg.LeaderWait, OutcomeWait: outcomeWait,
	})
	return o
}

// flight is the entry on its way. Whichever goroutine takes it out of outbox.flight answers
// its proposals: the applier with their replies, or the proposer with an error.
type flight struct {
	batch   entry.Batch
	data    []byte // its binary form
	waiters []*blocking.Waiter
	items   []*batch.Item
	writers []*resp.Writer // of the waiters, then of the items
	done    chan struct{}  // closed once the proposals are answered or put back
}

// refuse refuses all that waits, with an error. Nothing of it was done.
func (o *outbox) refuse(err error) {
	o.queue.Refuse(o.queue.TakeAll(), err)
	o.waiters.Refuse(err, 0)
}

// answer gives a flight's proposals their replies. A blocking command without one waits on, and
// the proposals from the cut on return to the queue.
func (o *outbox) answer(f *flight, cut entry.Cut) {
	served := 0
	for _, w := range f.writers[:len(f.waiters)] {
		served += min(w.Mark(), 1)
	}
	o.takers.Expect(served)
	answered := o.deferRest(f, cut)
	o.crowd.Expect(answered)
	o.waiters.Finish(f.waiters, func(i int) []byte { return f.writers[i].Bytes() })
	for i, it := range f.items {
		if _, deferred := cut.Defers(&f.batch, len(f.waiters)+i); !deferred {
			it.Done(f.writers[len(f.waiters)+i].Bytes(), nil)
		}
	}
}

// deferRest returns the proposals from the cut on to the queue, without the commands that were
// applied. It returns the number of the other proposals.
func (o *outbox) deferRest(f *flight, cut entry.Cut) (answered int) {
	if !cut.Set {
		return len(f.items)
	}
	var rest []*batch.Item
	var last *batch.Item // the last client proposal of which something was applied
	for i, it := range f.items {
		applied, deferred := cut.Defers(&f.batch, len(f.waiters)+i)
		if !it.System && (applied > 0 || !deferred) {
			last = it
		}
		if deferred {
			it.Advance(applied, f.writers[len(f.waiters)+i].Bytes())
			rest = append(rest, it)
		}
	}
	o.queue.Defer(rest, last)
	return len(f.items) - len(rest)
}

// abandon refuses a flight's proposals with an error that says that their outcome is not
// known.
func (o *outbox) abandon(f *flight, err error) {
	o.waiters.Abandon(f.waiters, err)
	o.queue.Refuse(f.items, err)
}

// putBack returns a flight's proposals to the queue. They were certainly not done. It does
// nothing if somebody else has answered them.
func (o *outbox) putBack(f *flight) {
	if o.flight.CompareAndSwap(f, nil) {
		o.waiters.PutBack(f.waiters)
		o.queue.PutBack(f.items)
		close(f.done)
	}
}

// giveUp abandons a flight's proposals, unless the applier was faster.
func (o *outbox) giveUp(f *flight, err error) {
	if o.flight.CompareAndSwap(f, nil) {
		o.abandon(f, err)
		close(f.done)
		return
	}
	<-f.done
}
