package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// outbox holds this node's unanswered proposals: queued, blocked on a key, in flight, or forwarded
// to the leader.
type outbox struct {
	queue         *batch.Queue
	waiters       *blocking.List
	forwarded     *forward.Follower
	linger        *batch.Linger            // batches ordinary clients
	blockedLinger *batch.Linger            // batches blocking clients, which may do work before they return
	inflight      atomic.Pointer[inflight] // the entry in flight, or nil
	paused        atomic.Bool              // proposing is paused for a leadership transfer
	sealed        atomic.Bool              // proposing has stopped because the process is exiting
}

// newOutbox returns an empty outbox and subscribes it to the state machine's key signals.
func newOutbox(c *core, m *fsm.Machine, t *transport.Transport, leaderWait time.Duration) *outbox {
	o := &outbox{linger: batch.NewLinger(), blockedLinger: batch.NewLinger(), waiters: blocking.New(maxQueued)}
	m.OnSignals(o.waiters)
	o.queue = batch.New(maxQueued, func() int { return maxProposal(c.version()) }, o.linger.Come)
	o.forwarded = forward.NewFollower(forward.Options{
		Committed: func(ctx context.Context, term, index uint64) { t.Committed(ctx, term, index) },
		Await:     c.awaitApplied, Version: m.Version, LeaderWait: leaderWait, OutcomeWait: outcomeTimeout,
	})
	return o
}

// inflight is a proposed entry that has not completed. The goroutine that swaps it out of the
// outbox owns it and must answer its proposals: the applier with replies, any other with an error.
type inflight struct {
	batch   entry.Batch
	data    []byte // encoded batch
	waiters []*blocking.Waiter
	items   []*batch.Item
	writers []*resp.Writer // reply buffers: waiters first, then items
	done    chan struct{}  // closed once the proposals are answered or requeued
}

// rejectAll fails every queued and blocked proposal with err. None of them was applied.
func (o *outbox) rejectAll(err error) {
	o.queue.Refuse(o.queue.TakeAll(), err)
	o.waiters.Refuse(err, 0)
}

// reply delivers an entry's replies. Blocking commands without a reply stay blocked, and proposals
// from the cut onward are requeued.
func (o *outbox) reply(f *inflight, cut entry.Cut) {
	served := 0
	for _, w := range f.writers[:len(f.waiters)] {
		served += min(w.Mark(), 1)
	}
	o.blockedLinger.Expect(served)
	answered := o.deferRest(f, cut)
	o.linger.Expect(answered)
	o.waiters.Finish(f.waiters, func(i int) []byte { return f.writers[i].Bytes() })
	for i, it := range f.items {
		if _, deferred := cut.Defers(&f.batch, len(f.waiters)+i); !deferred {
			it.Done(f.writers[len(f.waiters)+i].Bytes(), nil)
		}
	}
}

// deferRest requeues the unapplied commands from the cut onward and returns the number of completed
// proposals.
func (o *outbox) deferRest(f *inflight, cut entry.Cut) (answered int) {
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
func (o *outbox) abandon(f *inflight, err error) {
	o.waiters.Abandon(f.waiters, err)
	o.queue.Refuse(f.items, err)
}

// requeue returns the proposals of an entry that is known not to have been applied. It is a no-op
// if another goroutine owns the entry.
func (o *outbox) requeue(f *inflight) {
	if o.inflight.CompareAndSwap(f, nil) {
		o.waiters.PutBack(f.waiters)
		o.queue.PutBack(f.items)
		close(f.done)
	}
}

// abort abandons an entry, or waits for its completion if another goroutine owns it.
func (o *outbox) abort(f *inflight, err error) {
	if o.inflight.CompareAndSwap(f, nil) {
		o.abandon(f, err)
		close(f.done)
		return
	}
	<-f.done
}

// claim decodes an entry; the batch is valid until dec is used again. If the entry is the one in
// flight from this node, claim takes ownership and returns it as f. The leader gets back the slice
// it proposed, so comparing pointers usually avoids decoding; otherwise the batch ID decides.
func (o *outbox) claim(l *raft.Log, dec *entry.Decoder) (b *entry.Batch, f *inflight, err error) {
	f = o.inflight.Load()
	same := f != nil && len(l.Data) > 0 && &l.Data[0] == &f.data[0]
	if !same {
		if b, err = dec.Decode(l.Data); err != nil {
			return nil, nil, err
		}
		same = f != nil && b.ID == f.batch.ID
	}
	if same && o.inflight.CompareAndSwap(f, nil) {
		return &f.batch, f, nil
	}
	if b == nil {
		b, err = dec.Decode(l.Data)
	}
	return b, nil, err
}

// complete answers an entry returned by claim: with its replies, or with err if that is not nil.
func (o *outbox) complete(f *inflight, cut entry.Cut, err error) {
	if err != nil {
		o.abandon(f, err)
	} else {
		o.reply(f, cut)
	}
	close(f.done)
}

// abortInflight fails the entry in flight, if any, with ErrUnknownOutcome.
func (o *outbox) abortInflight() {
	if f := o.inflight.Load(); f != nil {
		o.abort(f, api.ErrUnknownOutcome)
	}
}

// setPaused pauses or resumes proposing.
func (o *outbox) setPaused(paused bool) { o.paused.Store(paused) }

// seal stops proposing permanently.
func (o *outbox) seal() { o.sealed.Store(true) }

// drain waits until no entry is in flight.
func (o *outbox) drain(ctx context.Context) error {
	for o.inflight.Load() != nil {
		if err := ctx.Err(); err != nil {
			return err
		}
		sleep(ctx, time.Millisecond)
	}
	return nil
}

// close fails all pending and future proposals with ErrShutdown.
func (o *outbox) close() {
	o.queue.Close(api.ErrShutdown)
	o.waiters.Close(api.ErrShutdown)
	o.forwarded.Close(api.ErrShutdown)
}
