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

// outbox holds this node's unanswered proposals: queued, blocked on a key, in flight, or forwarded
// to the leader.
type outbox struct {
	queue   *batch.Queue
	waiters *blocking.List
	relayed *forward.Follower
	crowd   *batch.Linger          // batches ordinary clients
	takers  *batch.Linger          // batches blocking clients, which may do work before they return
	flight  atomic.Pointer[flight] // the entry in flight, or nil
	held    atomic.Bool            // proposing is paused for a leadership transfer
	sealed  atomic.Bool            // proposing has stopped because the process is exiting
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

// inflight is a proposed entry that has not completed. The goroutine that swaps it out of the
// outbox owns it and must answer its proposals: the applier with replies, any other with an error.
type flight struct {
	batch   entry.Batch
	data    []byte // encoded batch
	waiters []*blocking.Waiter
	items   []*batch.Item
	writers []*resp.Writer // reply buffers: waiters first, then items
	done    chan struct{}  // closed once the proposals are answered or requeued
}

// rejectAll fails every queued and blocked proposal with err. None of them was applied.
func (o *outbox) refuse(err error) {
	o.queue.Refuse(o.queue.TakeAll(), err)
	o.waiters.Refuse(err, 0)
}

// reply delivers an entry's replies. Blocking commands without a reply stay blocked, and proposals
// from the cut onward are requeued.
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

// deferRest requeues the unapplied commands from the cut onward and returns the number of completed
// proposals.
func (o *outbox) deferRest(f *flight, cut entry.Cut) (answered int) {
	if !cut.Set {
		return len(f.items)
	}
	var rest []*batch.Item
	var last *batch.Item // last client proposal that was at least partly applied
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

// abandon fails an entry's proposals with err, which must indicate an unknown outcome.
func (o *outbox) abandon(f *flight, err error) {
	o.waiters.Abandon(f.waiters, err)
	o.queue.Refuse(f.items, err)
}

// requeue returns the proposals of an entry that is known not to have been applied. It is a no-op
// if another goroutine owns the entry.
func (o *outbox) putBack(f *flight) {
	if o.flight.CompareAndSwap(f, nil) {
		o.waiters.PutBack(f.waiters)
		o.queue.PutBack(f.items)
		close(f.done)
	}
}

// abort abandons an entry, or waits for its completion if another goroutine owns it.
func (o *outbox) giveUp(f *flight, err error) {
	if o.flight.CompareAndSwap(f, nil) {
		o.abandon(f, err)
		close(f.done)
		return
	}
	<-f.done
}
