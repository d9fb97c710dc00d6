package forward

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Follower holds this node's proposals while they are forwarded to the leader. It is safe for
// concurrent use, and never calls a proposal's Done while holding its lock.
type Follower struct {
	o        Options
	wake     chan struct{} // signals that there is something to send
	linger   *batch.Linger
	numSent  atomic.Int64   // len(sent); lets Claim skip the lock when nothing is in flight
	expiring sync.WaitGroup // counts the failures that wait for their leases to expire

	mu           sync.Mutex           // guards the fields below
	applyDone    sync.Cond            // signaled when an entry has been applied
	lastTicket   uint64               // last ticket number issued
	lastSeq      uint64               // last group sequence number issued
	queue        []*group             // unsent groups in arrival order
	sent         map[uint64]*group    // by ticket number
	sentBytes    [numLanes]int        // total size of the sent groups
	numDue       int                  // number of groups that expect a prompt outcome: all except blocking commands that are still waiting
	leases       map[*lease.Lease]int // number of sent groups under each lease
	granted      lease.Time           // local time at which all lease deadlines sent on any link have passed
	cancels      []byte               // body of the next codeCancel
	keyAccesses  []byte               // body of the next codeUsed
	link         *link                // nil while there is no feed to send on
	linkChanged  time.Time            // when link last changed
	applied      uint64               // applied index at the last Sweep
	appliedAt    time.Time            // when applied last changed
	slowAt       time.Time            // when a slow entry or a slow link last delayed the outcomes
	lagCheckedAt time.Time            // when Sweep last checked for proposals that wait behind a backlog
	backlog      backlog              // what the leader has reported about its queue
	closed       error                // error for new proposals after Close
}

// Options configures a Follower.
type Options struct {
	// Committed reports that the leader of term has committed the log up to index.
	Committed func(ctx context.Context, term, index uint64)
	// Await blocks until this node has applied index.
	Await func(ctx context.Context, index uint64) error
	// Trace, if set, returns the trace of the entry being completed.
	Trace func() *api.Trace
	// Explain, if set, adds the cause to the error of a proposal that has timed out or that the leader has refused.
	Explain func(error) error
	// Version returns the cluster version.
	Version func() uint64
	// LeaderWait is how long an unsent proposal waits for a leader. OutcomeWait is how long a sent
	// proposal waits for its outcome after the link fails or the log stalls, not counting a slow entry.
	LeaderWait, OutcomeWait time.Duration
}

// group holds the proposals that one connection submitted together. Its fields are guarded by
// Follower.mu.
type group struct {
	ps       []api.Proposal // proposals without an outcome yet
	lease    *lease.Lease   // of all proposals; nil for a client of this node
	seq      uint64
	size     int
	since    time.Time // when the group was queued or sent
	requeued time.Time // when the group was first requeued, or zero
	resendAt time.Time // when a group that the leader had no capacity for may be sent again, or zero
	resends  int       // number of times the group was refused for lack of capacity
	sent     bool
	blocking bool // the group is a single blocking command
	canceled bool // the blocking command was canceled after it was sent
	applying bool // the group is in the entry being applied
	unserved bool // a command was refused because of its slot or its chain, so the rest must not be sent again
}

func (g *group) large() bool { return g.size > batch.MaxUnchunked }

// NewFollower returns an empty Follower.
func NewFollower(o Options) *Follower {
	f := &Follower{o: o, wake: make(chan struct{}, 1), linger: batch.NewLinger(), lastTicket: rand.Uint64(), sent: map[uint64]*group{}}
	f.applyDone.L, f.leases, f.granted = &f.mu, map[*lease.Lease]int{}, lease.Never
	return f
}

// Submit queues proposals to be logged in order. If one is refused, so are all that follow. The
// caller must not modify a proposal until its Done is called. The queue has no limit, because the
// proposals are already charged to their clients.
func (f *Follower) Submit(ps []api.Proposal) {
	n, size := 0, 0
	for ; n < len(ps) && size <= batch.MaxUnchunked; n++ {
		next := batch.Size(&ps[n].Proposal)
		if n > 0 && size+next > batch.MaxUnchunked {
			break
		}
		size += next
	}
	g := &group{ps: slices.Clone(ps[:n]), size: size}
	if rest := ps[n:]; len(rest) > 0 { // submit the rest later, so that other clients get a turn
		done := ps[n-1].Done
		g.ps[n-1].Done = func(reply []byte, err error) {
			done(reply, err)
			if partial, is := errors.AsType[*api.PartialError](err); is {
				err = partial.Err
			}
			if err == nil && g.unserved { // Complete has set it on this goroutine
				err = api.ErrOutdated
			}
			if err == nil {
				f.Submit(rest)
			} else {
				failures{{rest, err}}.notify()
			}
		}
	}
	f.add(g)
}

// Wait queues a blocking command; see cluster.Node.Wait. The command may still be served after
// cancel, until the cancellation reaches the leader.
func (f *Follower) Wait(p api.Proposal) (cancel func()) {
	g := &group{ps: []api.Proposal{p}, blocking: true}
	if batch.Size(&p.Proposal) > batch.MaxUnchunked {
		p.Done(nil, api.ErrTooLarge)
		return func() {}
	}
	f.add(g)
	return func() { f.cancelWait(g) }
}

func (f *Follower) add(g *group) {
	g.since, g.lease = time.Now(), g.ps[0].Lease
	f.mu.Lock()
	if err := f.closed; err != nil {
		f.mu.Unlock()
		failures{{g.ps, err}}.notify()
		return
	}
	f.issueTicketsLocked(g)
	f.lastSeq++
	g.seq = f.lastSeq
	f.countLocked(g, 1)
	f.queue = append(f.queue, g)
	f.mu.Unlock()
	f.linger.Arrive(1)
	f.signal()
}

func (f *Follower) issueTicketsLocked(g *group) {
	for i := range g.ps {
		f.lastTicket++
		g.ps[i].Ticket.Number = f.lastTicket
	}
}

// countLocked updates the totals for an added (n = 1) or removed (n = -1) group.
func (f *Follower) countLocked(g *group, n int) {
	if n < 0 {
		f.setSentLocked(g, false)
	}
	if !g.blocking || g.canceled {
		f.numDue += n
	}
}

func (f *Follower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// cancelWait cancels a blocking command.
func (f *Follower) cancelWait(g *group) {
	var failed failures
	f.mu.Lock()
	switch {
	case len(g.ps) == 0 || g.canceled:
	case g.sent:
		g.canceled, g.since = true, time.Now()
		f.numDue++
		f.cancels = append(f.cancels, uvarints(g.ps[0].Ticket.Number)...)
	default:
		failed = f.failLocked(failed, g, 0, nil)
	}
	f.mu.Unlock()
	failed.notify()
	f.signal()
}

// failures collects proposals that end without a reply, so that Done can be called after unlocking.
type failures []struct {
	ps  []api.Proposal
	err error
}

func (all failures) notify() {
	for _, o := range all {
		for i := range o.ps {
			o.ps[i].Done(nil, o.err)
		}
	}
}

// failLocked removes g.ps[from:] and appends those proposals to failed. An emptied group stays in
// the queue until it is dequeued.
func (f *Follower) failLocked(failed failures, g *group, from int, err error) failures {
	ps := g.ps[from:]
	if len(ps) == 0 {
		return failed
	}
	f.forgetLocked(ps)
	if g.ps = g.ps[:from]; from == 0 {
		f.countLocked(g, -1)
	}
	return append(failed, failures{{ps, err}}...)
}

// forgetLocked removes ps from f.sent.
func (f *Follower) forgetLocked(ps []api.Proposal) {
	for i := range ps {
		delete(f.sent, ps[i].Ticket.Number)
	}
	f.numSent.Store(int64(len(f.sent)))
}

// findLocked returns the sent group that holds a ticket number, and the proposal's index in the
// group.
func (f *Follower) findLocked(number uint64) (g *group, i int) {
	if g = f.sent[number]; g == nil {
		return nil, 0
	}
	return g, int(number - g.ps[0].Ticket.Number)
}

// Claim finds this node's proposals in an entry of the given term that is about to be applied, and
// replaces them with the originals, which include the reads. It returns a reply writer for each
// claimed proposal, or nil if there are none. A non-nil result must be passed to Complete.
func (f *Follower) Claim(b *entry.Batch, term uint64) (writers []*resp.Writer) {
	if f.numSent.Load() == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for k := range b.Proposals {
		logged := &b.Proposals[k]
		g, i := f.findLocked(logged.Ticket.Number)
		if logged.Ticket.Term != term || g == nil || g.ps[i].Ticket != logged.Ticket {
			continue
		}
		if writers == nil {
			writers = make([]*resp.Writer, len(b.Proposals))
		}
		own := g.ps[i].Proposal
		g.applying, writers[k] = true, resp.NewWriter(g.ps[i].Proto, nil)
		if logged.System { // last chunk of a large proposal
			logged.Whole, logged.Client = &g.ps[i].Proposal, own.Client
		} else {
			own.Waits, own.Blocked = logged.Waits, logged.Blocked
			*logged = own
		}
	}
	return writers
}

// Complete delivers the replies, or err if it is non-nil, to the claimed proposals once the entry
// has been applied. Commands that were deferred to a later entry, as described by cut, and
// proposals without a reply remain pending at the leader.
func (f *Follower) Complete(b *entry.Batch, cut entry.Cut, writers []*resp.Writer, err error) {
	dones := make([]func([]byte, error), len(writers))
	groups := 0
	var failed, unknown failures
	var trace *api.Trace
	if f.o.Trace != nil {
		trace = f.o.Trace()
	}
	f.mu.Lock()
	for k, w := range writers {
		g, i := f.findLocked(b.Proposals[k].Ticket.Number)
		if w == nil || g == nil {
			continue
		}
		if g.applying = false; i > 0 || w.Mark() == 0 && err == nil {
			continue
		}
		g.unserved = g.unserved || g.ps[0].Unserved()
		if applied, deferred := cut.Defers(b, k); deferred && err == nil {
			g.ps[0].Advance(applied, w.Bytes())
			continue
		}
		if t := g.ps[0].Trace; t != nil && trace != nil {
			*t = *trace
		}
		if err == nil {
			dones[k] = g.ps[0].Done
		} else { // the leader may still have deferred commands of the proposal
			unknown = append(unknown, failures{{g.ps[:1], err}}...)
		}
		f.forgetLocked(g.ps[:1])
		if g.ps = g.ps[1:]; len(g.ps) == 0 {
			f.countLocked(g, -1)
			groups++
		} else if f.sent[g.ps[0].Ticket.Number] == nil { // the leader had no capacity for the rest
			failed = f.resendLaterLocked(failed, g)
		}
	}
	failed = append(f.giveUpLocked(unknown), failed...)
	f.applyDone.Broadcast()
	f.mu.Unlock()
	f.linger.Expect(groups)
	for k, done := range dones {
		if done != nil {
			done(writers[k].Bytes(), nil)
		}
	}
	failed.notify()
}

// Requeue moves all sent but unapplied proposals back to the queue. The caller must know that they will never be
// applied, and there must be no link. A proposal that has been resent in vain for OutcomeWait fails instead, because
// each new link may lose it again. The proposals that have been queued behind it for as long fail too.
func (f *Follower) Requeue() {
	var failed failures
	noLeader, gaveUp, now := f.explain(api.ErrNoLeader), false, time.Now()
	f.mu.Lock()
	for _, g := range f.sent {
		f.forgetLocked(g.ps)
		f.setSentLocked(g, false)
		if g.since = now; g.canceled {
			failed = f.failLocked(failed, g, 0, nil)
		} else if g.unserved {
			failed = f.failLocked(failed, g, 0, api.ErrOutdated)
		} else if g.requeued = cmp.Or(g.requeued, now); !g.blocking && now.Sub(g.requeued) > f.o.OutcomeWait {
			failed, gaveUp = f.failLocked(failed, g, 0, noLeader), true
		} else {
			f.queue = append(f.queue, g)
		}
	}
	slices.SortFunc(f.queue, bySeq)
	f.cancels = nil
	f.mu.Unlock()
	failed.notify()
	if gaveUp {
		f.failQueuedBehind(now)
	}
}

func bySeq(a, b *group) int { return cmp.Compare(a.seq, b.seq) }

// Abandon fails all sent proposals with ErrUnknownOutcome, once their leases have expired.
func (f *Follower) Abandon() { f.AbandonWith(api.ErrUnknownOutcome) }

// AbandonWith is like Abandon, with a form of ErrUnknownOutcome that names the cause.
func (f *Follower) AbandonWith(err error) {
	f.failIf(func(g *group) bool { return g.sent }, err)
}

// AbandonApplying is like AbandonWith, but includes the proposals of the entry that is being applied.
func (f *Follower) AbandonApplying(err error) {
	f.mu.Lock()
	for _, g := range f.sent {
		g.applying = false
	}
	f.applyDone.Broadcast()
	f.mu.Unlock()
	f.AbandonWith(err)
}

// Refuse fails all unsent proposals with err and drops the pending key accesses.
func (f *Follower) Refuse(err error) {
	f.mu.Lock()
	f.keyAccesses = nil
	f.mu.Unlock()
	f.failIf(func(g *group) bool { return !g.sent }, err)
}

// Close fails all pending proposals and refuses later ones with reason. It waits until the leases of the sent ones have
// expired.
func (f *Follower) Close(reason error) {
	f.mu.Lock()
	f.closed = reason
	f.mu.Unlock()
	f.Abandon()
	f.Refuse(reason)
	f.expiring.Wait()
}

// failIf fails the matching groups with err, and reports whether there were any. Groups that were sent fail only once
// their leases have expired; see giveUpLocked.
func (f *Follower) failIf(match func(*group) bool, err error) bool {
	var failed failures
	f.mu.Lock()
	for _, g := range f.sent {
		if !g.applying && match(g) {
			failed = f.failLocked(failed, g, 0, err)
		}
	}
	anySent := len(failed) > 0
	failed = f.giveUpLocked(failed)
	f.queue = slices.DeleteFunc(f.queue, func(g *group) bool {
		if match(g) {
			failed = f.failLocked(failed, g, 0, err)
		}
		return len(g.ps) == 0
	})
	f.mu.Unlock()
	failed.notify()
	return anySent || len(failed) > 0
}

func (f *Follower) explain(err error) error {
	if f.o.Explain == nil {
		return err
	}
	return f.o.Explain(err)
}

// maxKeyAccessBytes limits the buffered key accesses. Dropping the excess is harmless, because eviction
// is approximate.
const maxKeyAccessBytes = 256 << 10

// Used records a key access for the leader's eviction policy, on a best-effort basis.
func (f *Follower) Used(db int, key []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.keyAccesses)+len(key) < maxKeyAccessBytes {
		f.keyAccesses = appendKeyAccess(f.keyAccesses, db, key)
	}
	if len(f.keyAccesses) >= maxKeyAccessBytes/16 { // a node that only reads would overflow before the next Sweep
		f.signal()
	}
}

// HasWork reports whether there is anything to send or any sent proposal is awaiting its outcome.
// Wake signals when this becomes true.
func (f *Follower) HasWork() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queue)+len(f.sent)+len(f.keyAccesses) > 0
}

// Wake returns a channel that signals new work. Receive from it only while Follow is not running.
func (f *Follower) Wake() <-chan struct{} { return f.wake }
