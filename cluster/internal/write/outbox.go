package write

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Outbox holds this node's unanswered proposals: queued, blocked on a key, in flight, or forwarded
// to the leader.
type Outbox struct {
	Queue     *batch.Queue
	Waiters   *blocking.List
	Forwarded *forward.Follower
	// Explain adds the cause to the error of a proposal that has waited too long. It must not block.
	Explain func(error) error

	linger        *batch.Linger // batches ordinary clients
	blockedLinger *batch.Linger // batches clients of blocking commands, which may do other work before their next command
	burst         atomic.Int64  // bytes of the replies in an entry that had to postpone further blocked clients
	paused        atomic.Bool   // proposing is paused for a leadership transfer
	sealed        atomic.Bool   // proposing has stopped because the process is exiting

	mu       sync.Mutex  // guards inflight
	inflight []*Inflight // oldest first
	// applying is the entry between Claim and Complete, unless abandonApplying has taken it.
	applying atomic.Pointer[Inflight]

	state *replica.State
	trans *transport.Transport
	trace api.Trace // of the entry being completed; used only by the applier
}

// NewOutbox returns an empty outbox and subscribes it to the state machine's key signals.
func NewOutbox(c *replica.State, m *fsm.Machine, t *transport.Transport, leaderWait time.Duration) *Outbox {
	o := &Outbox{state: c, trans: t, linger: batch.NewLinger(), blockedLinger: batch.NewLinger(), Waiters: blocking.New(minWaiterBytes)}
	o.Explain = func(err error) error { return err }
	m.OnSignals(o.Waiters)
	o.Queue = batch.New(maxStartedBytes, func() int { return maxProposal(c.Version()) }, o.linger.Arrive)
	o.Forwarded = forward.NewFollower(forward.Options{
		Committed: func(ctx context.Context, term, index uint64) { t.Committed(ctx, term, index) },
		Trace:     o.fillTrace,
		Explain:   func(err error) error { return o.Explain(err) },
		Await:     c.AwaitApplied, Version: m.Version, LeaderWait: leaderWait, OutcomeWait: replica.OutcomeTimeout,
	})
	return o
}

// Inflight is a proposed entry that has not completed. The goroutine that takes it out of the
// outbox owns it and must complete its proposals. The applier completes them with replies; any
// other goroutine fails or requeues them.
type Inflight struct {
	batch   entry.Batch
	data    []byte // encoded batch
	waiters []*blocking.Waiter
	items   []*batch.Item
	partial *batch.Item    // the large proposal of which the entry holds a chunk other than the last, or nil
	leased  bool           // some proposal has a lease
	Writers []*resp.Writer // reply buffers: waiters first, then items
	done    chan struct{}  // closed once the proposals are answered or requeued

	waitingSince time.Duration // by DiskHealth.Now; owned by Proposer.Sweep, and 0 until it sees the entry

	proposed  time.Time          // when the entry was passed to Raft
	followers [4]api.FollowerAck // backs Trace.Followers, so that up to five members need no allocation

	abandoned bool // the proposals have failed; set before done is closed

	// Set by the applier before it closes done.
	replied            bool
	cut                bool // the entry's budget ran out
	committed, applied time.Time
}

// leasesValid reports whether all proposals of f may be logged now.
func (f *Inflight) leasesValid() bool {
	if !f.leased {
		return true
	}
	now := lease.Now()
	return !slices.ContainsFunc(f.waiters, func(w *blocking.Waiter) bool { return w.Lease.State(now) != lease.Valid }) &&
		!slices.ContainsFunc(f.items, func(it *batch.Item) bool { return it.Lease.State(now) != lease.Valid })
}

// add records that f is in flight. It must be called before f.data is passed to Raft.
func (o *Outbox) add(f *Inflight) {
	if o.Waiters.Any() && o.blockChains(f.batch.Proposals) {
		f.data = entry.Append(make([]byte, 0, len(f.data)), &f.batch)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inflight = append(o.inflight, f)
}

// blockChains sets Blocked on each proposal of a chain that could take data from a key ahead of a blocked client. That
// can happen if the blocked client's command is not in this entry. blockChains reports whether it marked any proposal.
func (o *Outbox) blockChains(ps []entry.Proposal) (blocked bool) {
	for i := range ps {
		if p := &ps[i]; p.Chain != 0 {
			o.state.Machine.Takes(p, func(db int, key []byte) { p.Blocked = p.Blocked || o.Waiters.Contended(db, key) })
			blocked = blocked || p.Blocked
		}
	}
	return blocked
}

// takeIf removes and returns the oldest entry in flight that matches, or nil.
func (o *Outbox) takeIf(matches func(*Inflight) bool) *Inflight {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.inflight, matches)
	if i < 0 {
		return nil
	}
	f := o.inflight[i]
	o.inflight = slices.Delete(o.inflight, i, i+1)
	return f
}

// take reports whether the caller has become the owner of f.
func (o *Outbox) take(f *Inflight) bool {
	return o.takeIf(func(other *Inflight) bool { return other == f }) != nil
}

// entries returns the entries in flight.
func (o *Outbox) entries() []*Inflight {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.inflight)
}

// rejectAll fails every queued and blocked proposal with err. None of them was applied.
func (o *Outbox) rejectAll(err error) {
	o.Queue.Refuse(o.Queue.TakeAll(), err)
	o.Waiters.Refuse(err, 0)
}

// reply delivers an entry's replies. Blocking commands without a reply stay blocked. If the entry's
// work budget ran out, the proposals after the cutoff point are requeued.
func (o *Outbox) reply(f *Inflight, cut entry.Cut) {
	served, bytes := 0, 0
	for i, w := range f.Writers[:len(f.waiters)] {
		if served, bytes = served+min(w.Mark(), 1), bytes+w.Mark(); f.waiters[i].Commands[0].Postponed {
			o.burst.Store(int64(bytes))
		}
	}
	o.blockedLinger.Expect(served)
	for _, it := range f.items {
		// Refuse the connection's later proposals too. The next entry might be able to serve them, and they would then
		// overtake the unserved command.
		if it.Unserved() {
			o.Queue.RefuseLater(it, api.ErrOutdated)
		}
	}
	answered := o.deferRest(f, cut)
	o.linger.Expect(answered)
	o.Waiters.Finish(f.waiters, func(i int) []byte { return f.Writers[i].Bytes() })
	for i, it := range f.items {
		if _, deferred := cut.Defers(&f.batch, len(f.waiters)+i); !deferred {
			if it.Trace != nil {
				*it.Trace = o.trace
			}
			it.Done(f.Writers[len(f.waiters)+i].Bytes(), nil)
		}
	}
}

// deferRest requeues the commands that were not applied because the entry's work budget ran out,
// and returns the number of completed proposals.
func (o *Outbox) deferRest(f *Inflight, cut entry.Cut) (answered int) {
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
			it.Advance(applied, f.Writers[len(f.waiters)+i].Bytes())
			rest = append(rest, it)
		}
	}
	o.Queue.Defer(rest, last)
	return len(f.items) - len(rest)
}

// abandon fails an entry's proposals with err, which must indicate an unknown outcome.
func (o *Outbox) abandon(f *Inflight, err error) {
	o.Waiters.Abandon(f.waiters, err)
	o.Queue.Refuse(f.items, err)
	if f.abandoned = true; f.partial == nil {
		return
	}
	refusal := api.ErrDiskFull // a proposal has no effect without its last chunk
	if !errors.Is(err, api.ErrUnknownNoSpace) {
		refusal = o.Explain(api.ErrNoLeader)
	}
	o.Queue.Refuse([]*batch.Item{f.partial}, refusal)
}

// requeue puts the proposals of an entry back in the queue. The entry must be known not to have
// been applied. If another goroutine owns the entry, requeue waits for its completion.
func (o *Outbox) requeue(f *Inflight) {
	if o.take(f) {
		o.Waiters.PutBack(f.waiters)
		o.Queue.PutBack(f.items)
		close(f.done)
	}
	<-f.done
}

// abort abandons an entry, or waits for its completion if another goroutine owns it.
func (o *Outbox) abort(f *Inflight, err error) {
	if o.take(f) {
		o.abandon(f, err)
		close(f.done)
		return
	}
	<-f.done
}

// Claim decodes an entry; the batch is valid until dec is used again. If the entry is one that this
// node has in flight, Claim takes ownership of it and returns it as f. hashicorp/raft hands the leader
// the same slice that it proposed, so a pointer comparison usually avoids decoding; otherwise the
// batch IDs are compared.
//
// A chunk other than the last is always decoded, so that the batch does not refer to the client's memory. If
// abandonApplying fails such a chunk, the proposal is known to have had no effect, and the client may reuse its memory
// while the applier is still running.
func (o *Outbox) Claim(l *raft.Log, dec *entry.Decoder) (b *entry.Batch, f *Inflight, err error) {
	f = o.takeIf(func(f *Inflight) bool { return len(l.Data) > 0 && &l.Data[0] == &f.data[0] && f.partial == nil })
	if f == nil {
		if b, err = dec.Decode(l.Data); err != nil {
			return nil, nil, err
		}
		f = o.takeIf(func(f *Inflight) bool { return f.batch.ID == b.ID })
	}
	if f != nil {
		if f.partial == nil {
			b = &f.batch
		}
		o.applying.Store(f)
	}
	return b, f, nil
}

// Applied records when the state machine ran an entry. It must be called before the entry's
// proposals are completed.
func (o *Outbox) Applied(index uint64, began, ended time.Time) {
	o.trace = api.Trace{Index: index, Committed: began, Applied: ended}
}

// fillTrace adds the disk's and the followers' times to the current entry's trace.
func (o *Outbox) fillTrace() *api.Trace {
	o.state.Timings.Fill(&o.trace)
	return &o.trace
}

// Complete finishes an entry returned by Claim. It delivers the entry's replies, or fails its
// proposals if err is not nil.
func (o *Outbox) Complete(f *Inflight, cut entry.Cut, err error) {
	if o.applying.Swap(nil) != f {
		return
	}
	if err != nil {
		o.abandon(f, err)
	} else {
		o.trace.Proposed, o.trace.Followers = f.proposed, f.followers[:0]
		o.fillTrace()
		o.reply(f, cut)
		f.replied, f.cut, f.committed, f.applied = true, cut.Set, o.trace.Committed, o.trace.Applied
	}
	close(f.done)
}

// AbortInflight fails the entries in flight with ErrUnknownOutcome.
func (o *Outbox) AbortInflight() {
	for _, f := range o.entries() {
		o.abort(f, o.Explain(api.ErrUnknownOutcome))
	}
}

// abandonApplying fails the proposals of the entry at which the applier is stuck, and lets the queued ones time out.
// The applier may still read the failed proposals' commands, which is allowed for any proposal with an unknown outcome.
func (o *Outbox) abandonApplying() {
	err := o.Explain(api.ErrUnknownOutcome)
	if f := o.applying.Swap(nil); f != nil {
		o.abandon(f, err)
		close(f.done)
	}
	o.Forwarded.AbandonApplying(err)
	o.Queue.Idle(time.Now())
}

// SetPaused pauses or resumes proposing.
func (o *Outbox) SetPaused(paused bool) { o.paused.Store(paused) }

// Seal stops proposing permanently.
func (o *Outbox) Seal() { o.sealed.Store(true) }

// Drain waits until no entry is in flight.
func (o *Outbox) Drain(ctx context.Context) error {
	for len(o.entries()) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		sleep.For(ctx, time.Millisecond)
	}
	return nil
}

// Close fails all pending and future proposals with ErrShutdown.
func (o *Outbox) Close() {
	o.Queue.Close(api.ErrShutdown)
	o.Waiters.Close(api.ErrShutdown)
	o.Forwarded.Close(api.ErrShutdown)
}
