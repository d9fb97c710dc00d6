package forward

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// world models a log, two nodes that take turns as leader, and a follower that applies the log. A
// proposal is named by the second word of its first command.
type world struct {
	t        *testing.T
	follower *Follower
	nodes    [2]*node
	rand     *rand.Rand // used only by step

	mu      sync.Mutex
	changed *sync.Cond         // signaled on any change
	term    uint64             // guarded by mu
	leader  *node              // guarded by mu
	termCtx context.Context    // guarded by mu; canceled when the term ends
	depose  context.CancelFunc // guarded by mu
	log     []logged           // guarded by mu
	applied uint64             // guarded by mu; the follower's applied index
	effects []string           // guarded by mu; executed proposals, in order
	came    map[string]int     // guarded by mu; how often each proposal reached a leader
	over    bool               // guarded by mu
}

// logged is a log entry.
type logged struct {
	term    uint64
	data    []byte
	replies []string // one per proposal; empty if it had no effect
}

// node implements Log. Its queue persists across terms. world.mu guards its fields.
type node struct {
	*world
	relay   *Leader
	queue   []*queued
	waiters []*queued
}

// queued is a proposal at a leader, or a fence if it has no commands.
type queued struct {
	api.Proposal
	group *int
}

func name(p *entry.Proposal) string { return string(p.Commands[0].Args[1]) }

// callbacks collects Done calls to run after unlocking.
type callbacks []func()

func (ts *callbacks) add(q *queued, reply string, err error) {
	*ts = append(*ts, func() { q.Done([]byte(reply), err) })
}

// change runs fn under the lock and then runs its callbacks.
func (w *world) change(fn func(ts *callbacks)) {
	var ts callbacks
	w.mu.Lock()
	fn(&ts)
	w.changed.Broadcast()
	w.mu.Unlock()
	for _, call := range ts {
		call()
	}
}

func (n *node) Submit(groups [][]api.Proposal) {
	n.change(func(*callbacks) {
		for _, ps := range groups {
			group := new(int)
			for _, p := range ps {
				if len(p.Commands) > 0 {
					n.came[name(&p.Proposal)]++
				}
				n.queue = append(n.queue, &queued{p, group})
			}
		}
	})
}

func (n *node) Wait(p api.Proposal) (cancel func()) {
	q := &queued{Proposal: p}
	n.change(func(*callbacks) { n.waiters = append(n.waiters, q) })
	return func() {
		n.change(func(ts *callbacks) {
			if i := slices.Index(n.waiters, q); i >= 0 {
				n.waiters = slices.Delete(n.waiters, i, i+1)
				ts.add(q, "", nil)
			}
		})
	}
}

func (n *node) Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != n || n.term != term {
		cancel()
	}
	context.AfterFunc(n.termCtx, cancel)
	return ctx, cancel
}

func (n *node) Fence(ctx context.Context, term uint64) (uint64, error) {
	done := make(chan error, 1)
	n.Submit([][]api.Proposal{{{Done: func(_ []byte, err error) { done <- err }}}})
	select {
	case err := <-done:
		n.mu.Lock()
		defer n.mu.Unlock()
		if err == nil && n.log[len(n.log)-1].term != term {
			err = errors.New("the term has ended")
		}
		return uint64(len(n.log)), err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (n *node) Used(int, []byte) {}

func (n *node) Timeout([][]byte) time.Duration { return 0 }

// electLocked starts a term and logs its first entry.
func (w *world) electLocked(leader *node) {
	if w.depose != nil {
		w.depose()
	}
	w.term, w.leader = w.term+1, leader
	w.termCtx, w.depose = context.WithCancel(context.Background())
	w.appendLocked(nil)
}

// appendLocked commits an entry and returns the replies of its proposals.
func (w *world) appendLocked(qs []*queued) (replies []string) {
	b, e := entry.Batch{Version: feature.Newest}, logged{term: w.term}
	for _, q := range qs {
		p, reply := q.Proposal.Proposal, ""
		if len(p.Commands) > 0 && p.Ticket.Term == w.term && !p.Blocked {
			reply = name(&p)
			w.effects = append(w.effects, reply)
		}
		if batch.Size(&p) > batch.MaxUnchunked {
			p = (&chunk.Chunk{Size: 1, Data: []byte("x")}).Proposal()
			p.Ticket = q.Ticket
		}
		if replies = append(replies, reply); len(p.Commands) > 0 {
			b.Proposals, e.replies = append(b.Proposals, p), append(e.replies, reply)
		}
	}
	e.data = entry.Append(nil, &b)
	w.log = append(w.log, e)
	return replies
}

// proposeLocked builds an entry from some waiters, which may go unserved, and the head of the
// queue. Unless known is set, the entry may be lost.
func (n *node) proposeLocked(ts *callbacks, known bool) {
	n.refuseLapsedLocked(ts)
	var qs []*queued
	n.waiters = slices.DeleteFunc(n.waiters, func(q *queued) bool {
		if n.rand.IntN(2) == 0 {
			return false
		}
		q.Waits, q.Blocked = true, n.rand.IntN(2) == 0
		qs = append(qs, q)
		return !known || !q.Blocked && q.Ticket.Term == n.term
	})
	waiters, taken := len(qs), min(1+n.rand.IntN(4), len(n.queue))
	qs, n.queue = append(qs, n.queue[:taken]...), n.queue[taken:]
	if !known {
		if n.rand.IntN(2) == 0 {
			n.appendLocked(qs)
		}
		n.refuseLocked(ts, qs, api.ErrUnknownOutcome)
		return
	}
	for i, reply := range n.appendLocked(qs) {
		if i >= waiters || reply != "" {
			ts.add(qs[i], reply, nil)
		}
	}
}

// refuseLapsedLocked stands for the leader's check of the leases. A real leader would first wait for a renewal.
func (n *node) refuseLapsedLocked(ts *callbacks) {
	now := lease.Now()
	refuse := func(q *queued) bool {
		lapsed := q.Lease.State(now) != lease.Valid
		if lapsed {
			ts.add(q, "", api.ErrExpired)
		}
		return lapsed
	}
	n.waiters = slices.DeleteFunc(n.waiters, refuse)
	refused := map[*int]bool{}
	n.queue = slices.DeleteFunc(n.queue, func(q *queued) bool {
		if refused[q.group] {
			ts.add(q, "", api.ErrExpired)
		} else {
			refused[q.group] = refuse(q)
		}
		return refused[q.group]
	})
}

// refuseLocked refuses proposals and the queued remainder of their groups.
func (n *node) refuseLocked(ts *callbacks, qs []*queued, err error) {
	for _, q := range qs {
		ts.add(q, "", err)
	}
	n.queue = slices.DeleteFunc(n.queue, func(later *queued) bool {
		same := slices.ContainsFunc(qs, func(q *queued) bool { return q.group == later.group })
		if same {
			ts.add(later, "", err)
		}
		return same
	})
}

// cutLocked refuses one queued proposal and the rest of its group.
func (n *node) cutLocked(ts *callbacks, err error) {
	if len(n.queue) == 0 {
		return
	}
	i := n.rand.IntN(len(n.queue))
	before, q := slices.Clone(n.queue[:i]), n.queue[i]
	n.queue = n.queue[i+1:]
	n.refuseLocked(ts, []*queued{q}, err)
	n.queue = append(before, n.queue...)
}

// step waits for work and performs a random action. It returns false when the run is over.
func (w *world) step() (more bool) {
	w.change(func(ts *callbacks) {
		for !w.over && w.applied == uint64(len(w.log)) && len(w.nodes[0].queue)+len(w.nodes[1].queue)+len(w.leader.waiters) == 0 {
			w.changed.Wait()
		}
		more = !w.over
		other := w.nodes[1-slices.Index(w.nodes[:], w.leader)]
		switch n := w.rand.IntN(200); {
		case n < 4:
			w.electLocked(w.nodes[n%2])
		case n < 6:
			w.leader.proposeLocked(ts, false)
		case n < 10:
			w.leader.cutLocked(ts, refusals[w.rand.IntN(len(refusals))])
		case n < 16:
			other.cutLocked(ts, &api.NotLeaderError{})
		case n < 18:
			to := uint64(len(w.log))
			*ts = append(*ts, w.follower.Abandon, func() { w.reach(to) }) // a snapshot
		case n < 22: // both nodes stall, and the follower may give up meanwhile
			before, after := time.Duration(w.rand.IntN(3000))*time.Millisecond, time.Duration(w.rand.IntN(3000))*time.Millisecond
			if *ts = append(*ts, func() { time.Sleep(before) }); n < 20 {
				*ts = append(*ts, w.follower.Abandon, func() { time.Sleep(after) })
			}
		case n < 90 && len(w.leader.queue)+len(w.leader.waiters) > 0:
			w.leader.proposeLocked(ts, true)
		case w.applied < uint64(len(w.log)):
			e, index := w.log[w.applied], w.applied+1
			*ts = append(*ts, func() { w.apply(e) }, func() { w.reach(index) })
		}
	})
	return more
}

func (w *world) reach(index uint64) { w.change(func(*callbacks) { w.applied = index }) }

// apply applies an entry on the follower. The client's original proposal ends with a read.
func (w *world) apply(e logged) {
	b, err := entry.Decode(e.data)
	if err != nil {
		w.t.Error(err)
		return
	}
	writers := w.follower.Claim(b, e.term)
	for k, writer := range writers {
		if writer == nil {
			continue
		}
		p := &b.Proposals[k]
		if p.System {
			p = p.Whole
		}
		if own := name(p); !p.Commands[len(p.Commands)-1].Read || e.replies[k] != "" && e.replies[k] != own {
			w.t.Errorf("%s has the place of %q, with %d commands", own, e.replies[k], len(p.Commands))
		}
		writer.Raw([]byte(e.replies[k]))
	}
	if writers != nil {
		w.follower.Complete(b, entry.Cut{}, writers, nil)
	}
}

func (w *world) awaitApplied(ctx context.Context, index uint64) error {
	defer context.AfterFunc(ctx, func() { w.change(func(*callbacks) {}) })()
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.applied < index && ctx.Err() == nil {
		w.changed.Wait()
	}
	return ctx.Err()
}
