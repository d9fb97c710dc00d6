package fsm

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// waiting has the blocking commands of an entry that have found nothing so far. Whenever a
// later command of the entry brings something for them, they run again. Those that still
// have nothing at the end of the entry are forgotten: their proposer keeps them.
type waiting struct {
	lines []*line // ordered by database and key
	ready []*line // those for whose keys something has come, in this order
	heard int     // how many of the entry's signals have been looked at
}

// waiter is one of these commands.
type waiter struct {
	p      *entry.Proposal
	w      *resp.Writer
	want   commands.Wait
	served bool
}

// line has those that wait for a key, the longest waiting first.
type line struct {
	db      int
	key     []byte
	waiters []*waiter
	groups  bool // one of them reads as a group
	ready   bool
}

func (l *line) compare(db int, key []byte) int {
	return cmp.Or(cmp.Compare(l.db, db), bytes.Compare(l.key, key))
}

// find returns the place of a key's line, and whether there is one.
func (s *waiting) find(db int, key []byte) (at int, ok bool) {
	return slices.BinarySearchFunc(s.lines, key, func(l *line, key []byte) int { return l.compare(db, key) })
}

// add puts a waiter at the end of the lines of its keys.
func (s *waiting) add(w *waiter) {
	for _, key := range w.want.Keys {
		at, ok := s.find(w.p.DB, key)
		if !ok {
			s.lines = slices.Insert(s.lines, at, &line{db: w.p.DB, key: key})
		}
		l := s.lines[at]
		if last := len(l.waiters) - 1; last < 0 || l.waiters[last] != w { // it may name a key twice
			l.waiters = append(l.waiters, w)
		}
		l.groups = l.groups || w.want.Group != nil
	}
}

// hear puts the lines that signals are for in the order in which they will be served. A
// line that is there already keeps its place.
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

// waits says whether a proposal is a blocking command that waits.
func (a *applier) waits(p *entry.Proposal) bool {
	return p.Waits && !p.Atomic && len(p.Commands) == 1 && a.batch.Version >= feature.Blocking
}

// await runs a blocking command. If it finds nothing, it waits for the rest of the entry. One
// that waited already does not run yet: a key that has got another type since then must not
// end its wait.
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
		a.m.keys.Signal(&a.m.signals)
		a.waiting.heard = len(a.m.signals.List())
	}
	a.waiting.add(&waiter{p: p, w: w, want: want})
}

// serve runs those again for whom the last command, EXEC or script has brought something.
// The order is Redis's: key by key as they got ready, and for each key those first who
// have waited longest. One that is served may make another key ready, which is then the
// last. Source: redis/src/blocked.c:handleClientsBlockedOnKeys (7.2).
func (a *applier) serve() {
	s := &a.waiting
	if len(s.lines) == 0 {
		return
	}
	client := a.m.events.Client
	for s.hear(a.m.signals.List()); len(s.ready) > 0; s.hear(a.m.signals.List()) {
		l := s.ready[0]
		s.ready, l.ready = s.ready[1:], false
		a.serveLine(l)
	}
	a.m.events.Client = client
}

// serveLine serves those who wait for one key.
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
			a.m.events.Client = w.p.Client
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

// typeOf returns the type of what is stored under a line's key, or String if there is
// nothing.
func (a *applier) typeOf(l *line) keyspace.Type {
	e, _ := a.in(l.db).Get(l.key)
	return e.Type()
}
