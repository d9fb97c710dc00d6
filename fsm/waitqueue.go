package fsm

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// waitQueues holds an entry's blocking commands that have found nothing so far. They are retried
// whenever a later command in the entry signals their key. Any still blocked at the end of the
// entry are dropped here; the proposer keeps track of them.
type waitQueues struct {
	queues []*waitQueue // sorted by database and key
	ready  []*waitQueue // signaled queues, in signal order
	seen   int          // number of the entry's signals already processed
}

// waiter is a blocked command.
type waiter struct {
	p      *entry.Proposal
	w      *resp.Writer
	want   commands.Wait
	served bool
}

// waitQueue holds the waiters for one key, oldest first.
type waitQueue struct {
	db      int
	key     []byte
	waiters []*waiter
	groups  bool // a waiter is an XREADGROUP
	ready   bool
}

func (q *waitQueue) compare(db int, key []byte) int {
	return cmp.Or(cmp.Compare(q.db, db), bytes.Compare(q.key, key))
}

// find returns the index of a key's queue, and whether it exists.
func (s *waitQueues) find(db int, key []byte) (at int, ok bool) {
	return slices.BinarySearchFunc(s.queues, key, func(q *waitQueue, key []byte) int { return q.compare(db, key) })
}

// add appends w to the queue of each of its keys.
func (s *waitQueues) add(w *waiter) {
	for _, key := range w.want.Keys {
		at, ok := s.find(w.p.DB, key)
		if !ok {
			s.queues = slices.Insert(s.queues, at, &waitQueue{db: w.p.DB, key: key})
		}
		q := s.queues[at]
		if last := len(q.waiters) - 1; last < 0 || q.waiters[last] != w { // a command may name a key twice
			q.waiters = append(q.waiters, w)
		}
		q.groups = q.groups || w.want.Group != nil
	}
}

// markReady appends the newly signaled queues to s.ready. A queue that is already ready keeps its
// place.
func (s *waitQueues) markReady(signals []keyspace.Signal) {
	mark := func(q *waitQueue) {
		if !q.ready {
			q.ready = true
			s.ready = append(s.ready, q)
		}
	}
	for _, signal := range signals[s.seen:] {
		if signal.Key != nil {
			if at, ok := s.find(signal.DB, signal.Key); ok {
				mark(s.queues[at])
			}
			continue
		}
		for _, q := range s.queues {
			if q.db == signal.DB {
				mark(q)
			}
		}
	}
	s.seen = len(signals)
}

// runBlocking runs a blocking command and, if it finds nothing, queues it for the rest of the entry. A
// command that was already blocked is queued without running, so that a key that has since changed
// type does not unblock it.
func (a *applier) runBlocking(p *entry.Proposal, w *resp.Writer, hint int) {
	cmd := &p.Commands[0]
	mark := w.Mark()
	if !p.Parked && !a.runCommand(p.DBOf(0), cmd, w, hint) {
		return
	}
	c, err := a.finder.find(cmd.Args, a.version())
	if err != nil || c.Waits == nil {
		return
	}
	want, waits := c.Waits(cmd.Args, math.MaxInt64)
	if !waits {
		return
	}
	w.Truncate(mark)
	if len(a.blocked.queues) == 0 {
		a.m.keys.SetSignals(&a.m.observers.signals)
		a.blocked.seen = len(a.m.observers.signals.List())
	}
	a.blocked.add(&waiter{p: p, w: w, want: want})
}

// serveWaiters retries the waiters whose keys were signaled by the last command, EXEC or script. As in
// Redis, keys are served in the order they became ready, and each key's waiters oldest first.
// Serving a waiter may make another key ready. Source:
// redis/src/blocked.c:handleClientsBlockedOnKeys (7.2).
func (a *applier) serveWaiters() {
	s := &a.blocked
	if len(s.queues) == 0 {
		return
	}
	client := a.m.observers.events.Client
	for s.markReady(a.m.observers.signals.List()); len(s.ready) > 0; s.markReady(a.m.observers.signals.List()) {
		q := s.ready[0]
		s.ready, q.ready = s.ready[1:], false
		a.serveQueue(q)
	}
	a.m.observers.events.Client = client
}

func (a *applier) serveQueue(q *waitQueue) {
	have := a.typeOf(q)
	for _, w := range q.waiters {
		if have == keyspace.String && !q.groups {
			break
		}
		if w.served || w.want.Group == nil && have != w.want.For {
			continue
		}
		if a.replies != nil {
			a.m.observers.events.Client = w.p.Client
		}
		mark := w.w.Mark()
		if a.runCommand(w.p.DB, &w.p.Commands[0], w.w, -1) {
			w.w.Truncate(mark)
		} else {
			w.served = true
		}
		have = a.typeOf(q)
	}
	for len(q.waiters) > 0 && q.waiters[0].served {
		q.waiters = q.waiters[1:]
	}
}

// typeOf returns the type of the queue's key, or String if the key is absent.
func (a *applier) typeOf(q *waitQueue) keyspace.Type {
	e, _ := a.txnFor(q.db).Get(q.key)
	return e.Type()
}
