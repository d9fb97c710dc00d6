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
	"github.com/raftkv/raftkv/resp/spec"
)

// Wait describes what a blocking command waits for.
type Wait = commands.Wait

// BlockTimeout returns the timeout of a blocking command in milliseconds; 0 means forever. waits is
// false if the arguments are invalid, the command does not block, or the cluster version is below
// feature.Blocking.
func (m *Machine) BlockTimeout(args [][]byte) (timeout int64, waits bool) {
	w, waits := m.status.load().waitFor(args)
	return w.Timeout, waits
}

// waitFor returns what a blocking command waits for.
func (s *published) waitFor(args [][]byte) (w Wait, waits bool) {
	version := s.system.Effective()
	c, err := find(args, version)
	if err != nil || c.Waits == nil || version < feature.Blocking {
		return w, false
	}
	w, waits = c.Waits(args, commands.LongestTimeout(version, s.now+s.wallOffset))
	return w, waits && (!w.Claims || version >= feature.StreamRefs)
}

// Await checks whether a blocking command must run now and passes the result to begin. run is true
// if the command would find data, fail, or not block at all; in the last case w is nil. Otherwise
// the client must block as w describes, and Await replaces "$" in p's arguments with the stream's
// last ID. now is the leader's log time.
//
// begin runs under the read lock and must not call the Machine.
func (m *Machine) Await(p *entry.Proposal, now int64, begin func(w *Wait, run bool)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.current
	w, waits := s.waitFor(p.Commands[0].Args)
	if !waits || !isDB(p.DB) {
		begin(nil, true)
		return
	}
	v := m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: max(now, s.now)})
	run := hasLeft(s.system.Shards(), w.Keys[0]) || w.Ready(v)
	if !run && p.Commands[0].Read {
		p.Commands[0].Args = w.ResolveIDs(v, p.Commands[0].Args)
	}
	begin(&w, run)
}

// HasWrongType reports whether a key of a blocking command holds the wrong type.
func (m *Machine) HasWrongType(p *entry.Proposal) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.current
	w, waits := s.waitFor(p.Commands[0].Args)
	return waits && isDB(p.DB) && w.WrongType(m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: s.now}))
}

// Serving calls fn under the read lock, passing a function that returns how many clients waiting
// for w could be served from w.Keys[i] at log time now. fn must not call the Machine.
func (m *Machine) Serving(now int64, fn func(serves func(db int, w *Wait, i int) int)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	at := keyspace.Instant{Logged: m.status.current.now, Now: max(now, m.status.current.now)}
	fn(func(db int, w *Wait, i int) int {
		if hasLeft(m.status.current.system.Shards(), w.Keys[i]) { // every client gets a reply
			return math.MaxInt
		}
		return w.Serves(m.keys.View(db, at), i)
	})
}

// Fill identifies a key to which a command may add data, possibly unblocking clients.
type Fill struct {
	DB  int
	Key []byte
	// Max is the maximum number of clients that the command can unblock.
	Max int
}

// defaultFillMax is Fill.Max for a command whose arguments do not show how much it adds.
const defaultFillMax = 64

// Fills calls fn for each key to which p may add data, judging by the arguments alone.
func Fills(p *entry.Proposal, fn func(Fill)) {
	var f finder
	var keys []spec.KeyPos
	for i := range p.Commands {
		cmd := &p.Commands[i]
		if cmd.Read || p.System {
			continue
		}
		c, err := f.find(cmd.Args, feature.Newest)
		c, args, err := stripPrefixes(c, cmd.Args, err)
		if err != nil || !c.canUnblock() {
			continue
		}
		keys, _ = spec.Keys(keys[:0], &c.Command.Command, args)
		for _, k := range keys {
			if k.Flags&spec.OW != 0 || k.Flags&(spec.Insert|spec.Update) != 0 && c.Flags&spec.DenyOOM != 0 {
				fn(Fill{p.DBOf(i), args[k.Pos], c.maxUnblocked(args)})
			}
		}
	}
}

// canUnblock reports whether c can add data that clients block on.
func (c *command) canUnblock() bool {
	switch c.Group {
	case spec.List, spec.SortedSet, spec.Stream, spec.Geo, spec.Generic, spec.Server:
		return c.Write != nil
	}
	return false
}

// maxUnblocked estimates how many clients a call can unblock. LPUSH, ZADD, GEOADD and XADD all take
// one key followed by the elements.
func (c *command) maxUnblocked(args [][]byte) int {
	single := len(c.Keys) == 1
	switch {
	case c.Group == spec.Stream || c.Group == spec.List && !single:
		return 1
	case c.Group == spec.List:
		return len(args) - 2
	case single && (c.Group == spec.SortedSet || c.Group == spec.Geo):
		return (len(args) - 2) / 2
	}
	return defaultFillMax
}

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
	if !p.Parked && a.guard.enabled && a.guard.refuses(&a.finder, p.Commands, nil, w) {
		return
	}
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
		if w.served || w.want.Group == nil && have != w.want.For || a.guard.holds(&a.finder, w.p) {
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
