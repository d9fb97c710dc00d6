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
type waiting struct {
	lines []*line // sorted by database and key
	ready []*line // signaled queues, in signal order
	heard int     // number of the entry's signals already processed
}

// waiter is a blocked command.
type waiter struct {
	p      *entry.Proposal
	w      *resp.Writer
	want   commands.Wait
	served bool
}

// waitQueue holds the waiters for one key, oldest first.
type line struct {
	db      int
	key     []byte
	waiters []*waiter
	groups  bool // a waiter is an XREADGROUP
	ready   bool
}

func (l *line) compare(db int, key []byte) int {
	return cmp.Or(cmp.Compare(l.db, db), bytes.Compare(l.key, key))
}

// find returns the index of a key's queue, and whether it exists.
func (s *waiting) find(db int, key []byte) (at int, ok bool) {
	return slices.BinarySearchFunc(s.lines, key, func(l *line, key []byte) int { return l.compare(db, key) })
}

// add appends w to the queue of each of its keys.
func (s *waiting) add(w *waiter) {
	for _, key := range w.want.Keys {
		at, ok := s.find(w.p.DB, key)
		if !ok {
			s.lines = slices.Insert(s.lines, at, &line{db: w.p.DB, key: key})
		}
		l := s.lines[at]
		if last := len(l.waiters) - 1; last < 0 || l.waiters[last] != w { // a command may name a key twice
			l.waiters = append(l.waiters, w)
		}
		l.groups = l.groups || w.want.Group != nil
	}
}

// markReady appends the newly signaled queues to s.ready. A queue that is already ready keeps its
// place.
func (s *waiting) hear(signals []keyspace.Signal) {
	call := func(l *line) {
		if !l.ready {
			l.ready = true
			s.ready = append(s.ready, l)
		}
	}
	for _, signal := range signals[s.heard:] {
		if signal.Key != nil {
			if at, ok := s.find(signal.DB, signal.Key); ok {
				call(s.lines[at])
			}
			continue
		}
		for _, l := range s.lines {
			if l.db == signal.DB {
				call(l)
			}
		}
	}
	s.heard = len(signals)
}

// await runs a blocking command and, if it finds nothing, queues it for the rest of the entry. A
// command that was already blocked is queued without running, so that a key that has since changed
// type does not unblock it.
func (a *applier) await(p *entry.Proposal, w *resp.Writer, hint int) {
	cmd := &p.Commands[0]
	mark := w.Mark()
	if !p.Later && !a.command(p.DBOf(0), cmd, w, hint) {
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
	if len(a.waiting.lines) == 0 {
		a.m.keys.Signal(&a.m.observers.signals)
		a.waiting.heard = len(a.m.observers.signals.List())
	}
	a.waiting.add(&waiter{p: p, w: w, want: want})
}

// serve retries the waiters whose keys were signaled by the last command, EXEC or script. As in
// Redis, keys are served in the order they became ready, and each key's waiters oldest first.
// Serving a waiter may make another key ready. Source:
// redis/src/blocked.c:handleClientsBlockedOnKeys (7.2).
func (a *applier) serve() {
	s := &a.waiting
	if len(s.lines) == 0 {
		return
	}
	client := a.m.observers.events.Client
	for s.hear(a.m.observers.signals.List()); len(s.ready) > 0; s.hear(a.m.observers.signals.List()) {
		l := s.ready[0]
		s.ready, l.ready = s.ready[1:], false
		a.serveLine(l)
	}
	a.m.observers.events.Client = client
}

func (a *applier) serveLine(l *line) {
	have := a.typeOf(l)
	for _, w := range l.waiters {
		if have == keyspace.String && !l.groups {
			break
		}
		if w.served || w.want.Group == nil && have != w.want.For {
			continue
		}
		if a.replies != nil {
			a.m.observers.events.Client = w.p.Client
		}
		mark := w.w.Mark()
		if a.command(w.p.DB, &w.p.Commands[0], w.w, -1) {
			w.w.Truncate(mark)
		} else {
			w.served = true
		}
		have = a.typeOf(l)
	}
	for len(l.waiters) > 0 && l.waiters[0].served {
		l.waiters = l.waiters[1:]
	}
}

// typeOf returns the type of the queue's key, or String if the key is absent.
func (a *applier) typeOf(l *line) keyspace.Type {
	e, _ := a.in(l.db).Get(l.key)
	return e.Type()
}
