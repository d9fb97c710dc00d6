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
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Follower has the proposals of this node that another node is to log. Any goroutine may call its
// methods. None of them calls a Done while it holds the lock.
type Follower struct {
	o     Options
	wake  chan struct{} // there is something to send
	crowd *batch.Linger
	out   atomic.Int64 // len(sent), so that entries cost nothing while it is 0

	mu      sync.Mutex
	free    sync.Cond         // with mu; no group is being applied any more
	last    uint64            // guarded by mu; the number of the last ticket
	order   uint64            // guarded by mu; that of the last group
	queue   []*group          // guarded by mu; not sent, in the order of their arrival
	sent    map[uint64]*group // guarded by mu; by the numbers of their tickets
	bytes   int               // guarded by mu; of all groups that are neither large nor wait
	owed    int               // guarded by mu; how many groups should get an outcome soon
	recalls []byte            // guarded by mu; the body of the next codeRecall
	used    []byte            // guarded by mu; the body of the next codeUsed
	link    *link             // guarded by mu; nil while nothing can be sent
	lost    time.Time         // guarded by mu; when the last link ended
	applied uint64            // guarded by mu; the applied index at the last Sweep
	moved   time.Time         // guarded by mu; when that changed
	closed  error             // guarded by mu; why no more is taken; nil while it is open
}

// Options are what a Follower needs.
type Options struct {
	// Committed tells this node that the leader of a term has committed an index.
	Committed func(ctx context.Context, term, index uint64)
	// Await returns once this node has applied an index.
	Await func(ctx context.Context, index uint64) error
	// Version returns the cluster version.
	Version func() uint64
	// LeaderWait is how long a proposal waits for a leader, and OutcomeWait how long for its
	// outcome once it was sent and something has gone wrong.
	LeaderWait, OutcomeWait time.Duration
}

// group is what one connection has submitted together. Follower.mu guards its fields.
type group struct {
	ps       []api.Proposal // those without an outcome
	order    uint64
	size     int
	since    time.Time // when it came, or was sent
	sent     bool
	waits    bool // it is a blocking command
	recalled bool // which is to wait no longer
	applying bool // it is in the entry that is being applied
}

func (g *group) large() bool { return g.size > batch.Whole }

// mostBytes limits the proposals without an outcome. It is half of what a feed holds back for a
// slow reader.
const mostBytes = 32 << 20

// NewFollower returns a Follower without proposals.
func NewFollower(o Options) *Follower {
	f := &Follower{o: o, wake: make(chan struct{}, 1), crowd: batch.NewLinger(), last: rand.Uint64(), sent: map[uint64]*group{}}
	f.free.L = &f.mu
	return f
}

// Submit takes proposals, to be logged in this order. If one is refused, all later ones are too.
// They must not change until each has its outcome.
func (f *Follower) Submit(ps []api.Proposal) {
	n, size := 0, 0
	for ; n < len(ps) && size <= batch.Whole; n++ {
		next := batch.Size(&ps[n].Proposal)
		if n > 0 && size+next > batch.Whole {
			break
		}
		size += next
	}
	g := &group{ps: slices.Clone(ps[:n]), size: size}
	if rest := ps[n:]; len(rest) > 0 { // others' groups go in between
		done := ps[n-1].Done
		g.ps[n-1].Done = func(reply []byte, err error) {
			done(reply, err)
			if partial, is := errors.AsType[*api.PartialError](err); is {
				err = partial.Err
			}
			if err == nil {
				f.Submit(rest)
			} else {
				outcomes{{rest, err}}.tell()
			}
		}
	}
	f.add(g)
}

// Wait takes a blocking command; see cluster.Node.Wait. After takeBack it may still be served,
// until the leader has heard of that.
func (f *Follower) Wait(p api.Proposal) (takeBack func()) {
	g := &group{ps: []api.Proposal{p}, waits: true}
	if batch.Size(&p.Proposal) > batch.Whole {
		p.Done(nil, api.ErrTooLarge)
		return func() {}
	}
	f.add(g)
	return func() { f.recall(g) }
}

func (f *Follower) add(g *group) {
	g.since = time.Now()
	f.mu.Lock()
	err := f.closed
	if err == nil && !g.large() && f.bytes+g.size > mostBytes {
		err = api.ErrOverloaded
	}
	if err != nil {
		f.mu.Unlock()
		outcomes{{g.ps, err}}.tell()
		return
	}
	for i := range g.ps {
		f.last++
		g.ps[i].Ticket.Number = f.last
	}
	f.order++
	g.order = f.order
	f.countLocked(g, 1)
	f.queue = append(f.queue, g)
	f.mu.Unlock()
	f.crowd.Come(1)
	f.signal()
}

// countLocked counts a group that has come (n = 1) or is gone (n = -1).
func (f *Follower) countLocked(g *group, n int) {
	if !g.large() {
		f.bytes += n * g.size
	}
	if !g.waits || g.recalled {
		f.owed += n
	}
}

func (f *Follower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// recall ends the wait of a blocking command.
func (f *Follower) recall(g *group) {
	var ended outcomes
	f.mu.Lock()
	switch {
	case len(g.ps) == 0 || g.recalled:
	case g.sent:
		g.recalled, g.since = true, time.Now()
		f.owed++
		f.recalls = append(f.recalls, numbers(g.ps[0].Ticket.Number)...)
	default:
		ended = f.endLocked(ended, g, 0, nil)
	}
	f.mu.Unlock()
	ended.tell()
	f.signal()
}

// outcomes are proposals without a reply, and what they are to be told.
type outcomes []struct {
	ps  []api.Proposal
	err error
}

func (all outcomes) tell() {
	for _, o := range all {
		for i := range o.ps {
			o.ps[i].Done(nil, o.err)
		}
	}
}

// endLocked removes a group's proposals from one on, and adds them to ended. An empty group stays
// in the queue until somebody takes it.
func (f *Follower) endLocked(ended outcomes, g *group, from int, err error) outcomes {
	ps := g.ps[from:]
	if len(ps) == 0 {
		return ended
	}
	f.forgetLocked(ps)
	if g.ps = g.ps[:from]; from == 0 {
		f.countLocked(g, -1)
	}
	return append(ended, outcomes{{ps, err}}...)
}

// forgetLocked takes proposals out of those that were sent.
func (f *Follower) forgetLocked(ps []api.Proposal) {
	for i := range ps {
		delete(f.sent, ps[i].Ticket.Number)
	}
	f.out.Store(int64(len(f.sent)))
}

// findLocked returns the group that was sent with a ticket, and the proposal's place in it.
func (f *Follower) findLocked(number uint64) (g *group, i int) {
	if g = f.sent[number]; g == nil {
		return nil, 0
	}
	return g, int(number - g.ps[0].Ticket.Number)
}

// Claim looks for this node's proposals in an entry of a term, before it is applied. It puts them
// there as they were submitted, with their reads. It returns the writers for the replies, or nil
// if there are no such proposals. Otherwise Answer must follow.
func (f *Follower) Claim(b *entry.Batch, term uint64) (writers []*resp.Writer) {
	if f.out.Load() == 0 {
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
		if logged.System { // its last piece
			logged.Whole, logged.Client = &g.ps[i].Proposal, own.Client
		} else {
			own.Waits, own.Later = logged.Waits, logged.Later
			*logged = own
		}
	}
	return writers
}

// Answer gives the claimed proposals their replies, once the entry is applied; or else the error,
// if there is one. The leader still has the commands from the cut on, and any proposal without a
// reply.
func (f *Follower) Answer(b *entry.Batch, cut entry.Cut, writers []*resp.Writer, err error) {
	dones := make([]func([]byte, error), len(writers))
	groups := 0
	f.mu.Lock()
	for k, w := range writers {
		g, i := f.findLocked(b.Proposals[k].Ticket.Number)
		if w == nil || g == nil {
			continue
		}
		if g.applying = false; i > 0 || w.Mark() == 0 && err == nil {
			continue
		}
		if applied, deferred := cut.Defers(b, k); deferred && err == nil {
			g.ps[0].Advance(applied, w.Bytes())
			continue
		}
		dones[k] = g.ps[0].Done
		f.forgetLocked(g.ps[:1])
		if g.ps = g.ps[1:]; len(g.ps) == 0 {
			f.countLocked(g, -1)
			groups++
		}
	}
	f.free.Broadcast()
	f.mu.Unlock()
	f.crowd.Expect(groups)
	for k, done := range dones {
		if done != nil && err != nil {
			done(nil, err)
		} else if done != nil {
			done(writers[k].Bytes(), nil)
		}
	}
}

// Settle says that whatever was sent and has not been applied will never be. It goes back into the
// queue. There must be no link.
func (f *Follower) Settle() {
	var ended outcomes
	f.mu.Lock()
	for _, g := range f.sent {
		f.forgetLocked(g.ps)
		if g.sent, g.since = false, time.Now(); g.recalled {
			ended = f.endLocked(ended, g, 0, nil)
		} else {
			f.queue = append(f.queue, g)
		}
	}
	slices.SortFunc(f.queue, func(a, b *group) int { return cmp.Compare(a.order, b.order) })
	f.recalls = nil
	f.mu.Unlock()
	ended.tell()
}

// Abandon says that this node will not see what became of the proposals that were sent.
func (f *Follower) Abandon() {
	f.end(func(g *group) bool { return g.sent }, api.ErrUnknownOutcome)
}

// Refuse refuses the proposals that were not sent, and forgets the uses of keys.
func (f *Follower) Refuse(err error) {
	f.mu.Lock()
	f.used = nil
	f.mu.Unlock()
	f.end(func(g *group) bool { return !g.sent }, err)
}

// Close ends all proposals, and refuses later ones with the error why.
func (f *Follower) Close(why error) {
	f.mu.Lock()
	f.closed = why
	f.mu.Unlock()
	f.Abandon()
	f.Refuse(why)
}

// end ends the groups that are chosen, with an error. If one was sent, the link ends too: the
// leader must not go on serving a blocking command that nobody waits for.
func (f *Follower) end(chosen func(*group) bool, err error) {
	var ended outcomes
	f.mu.Lock()
	for _, g := range f.sent {
		if !g.applying && chosen(g) {
			ended = f.endLocked(ended, g, 0, err)
		}
	}
	if len(ended) > 0 && f.link != nil {
		f.link.end()
	}
	f.queue = slices.DeleteFunc(f.queue, func(g *group) bool {
		if chosen(g) {
			ended = f.endLocked(ended, g, 0, err)
		}
		return len(g.ps) == 0
	})
	f.mu.Unlock()
	ended.tell()
}

// Sweep ends the proposals that have waited too long, and has uses of keys sent. Call it several
// times a second, with the applied index.
func (f *Follower) Sweep(now time.Time, applied uint64) {
	f.mu.Lock()
	if applied != f.applied {
		f.applied, f.moved = applied, now
	}
	unlinked, lost, uses := f.link == nil && len(f.queue)+len(f.sent) > 0, f.lost, len(f.used) > 0
	stalled := f.owed > 0 && now.Sub(f.moved) > f.o.OutcomeWait
	f.mu.Unlock()
	if uses {
		f.signal()
	}
	if unlinked && now.Sub(lost) > f.o.LeaderWait {
		f.end(func(g *group) bool { return f.link == nil && !g.sent && now.Sub(g.since) > f.o.LeaderWait }, api.ErrNoLeader)
	}
	if unlinked && now.Sub(lost) > f.o.OutcomeWait {
		f.end(func(g *group) bool { return f.link == nil && g.sent }, api.ErrUnknownOutcome)
	}
	if stalled {
		f.end(func(g *group) bool {
			return g.sent && (!g.waits || g.recalled) && now.Sub(g.since) > f.o.OutcomeWait
		}, api.ErrUnknownOutcome)
	}
}

// mostUsed is how many bytes of keys wait to be sent at most. More are dropped: eviction works by
// samples anyway.
const mostUsed = 256 << 10

// Used tells the leader that a client has used a key, unless there is too much to tell.
func (f *Follower) Used(db int, key []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.used)+len(key) < mostUsed {
		f.used = appendUse(f.used, db, key)
	}
}

// Wanted reports whether there is anything to send or to find out. Wake receives a value after
// that has become true.
func (f *Follower) Wanted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queue)+len(f.sent)+len(f.used) > 0
}

// Wake is for the goroutine that calls Follow, while it does not.
func (f *Follower) Wake() <-chan struct{} { return f.wake }
