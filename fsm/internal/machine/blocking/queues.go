// Package blocking serves blocking commands within one log entry, and predicts which commands may unblock
// others. Blocked clients are not replicated: the leader tracks them, and adds those that an entry may
// unblock to that entry.
package blocking

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// Queues holds an entry's blocking commands that have found nothing so far. They are retried whenever a
// later command in the entry signals their key. Any still blocked at the end of the entry have no reply and
// no effect. The zero value is empty.
type Queues struct {
	queues  []*queue // sorted by database and key
	ready   []*queue // signaled queues, in signal order
	signals *keyspace.Signals
	seen    int // number of signals already processed
}

// Waiter is a blocked command.
type Waiter struct {
	Proposal *entry.Proposal
	Reply    *resp.Writer
	Wait     command.Wait
	served   bool
}

// queue holds the waiters for one key, oldest first.
type queue struct {
	db      int
	key     []byte
	waiters []*Waiter
	groups  bool // a waiter is an XREADGROUP
	ready   bool
}

// A Runner runs the commands of waiters.
type Runner interface {
	Txn(db int) *keyspace.Txn
	// MayRetry reports whether the group may use the keys of a blocked command now, and has memory for its reply. If
	// the command waits for a minimum amount of data, that much must be there too.
	MayRetry(p *entry.Proposal, w *command.Wait) bool
	// Retry runs a blocked command again, and reports whether it found no data.
	Retry(p *entry.Proposal, w *resp.Writer) (empty bool)
}

// Empty reports whether no command of the entry has blocked.
func (s *Queues) Empty() bool { return len(s.queues) == 0 }

// Listen makes keys collect signals from now on. Call it before the first Add.
func (s *Queues) Listen(keys *keyspace.Space, signals *keyspace.Signals) {
	keys.SetSignals(signals)
	s.signals, s.seen = signals, len(signals.List())
}

// Add appends w to the queue of each of its keys.
func (s *Queues) Add(w *Waiter) {
	s.addQueues(w.Proposal.DB, w.Wait.Keys)
	for _, key := range w.Wait.Keys {
		at, _ := s.find(w.Proposal.DB, key)
		q := s.queues[at]
		if last := len(q.waiters) - 1; last < 0 || q.waiters[last] != w { // a command may name a key twice
			q.waiters = append(q.waiters, w)
		}
		q.groups = q.groups || w.Wait.Group != nil
	}
}

// addQueues creates the missing queues. It moves each existing queue at most once.
func (s *Queues) addQueues(db int, keys [][]byte) {
	missing := slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool {
		_, ok := s.find(db, key)
		return ok
	})
	slices.SortFunc(missing, bytes.Compare)
	missing = slices.CompactFunc(missing, bytes.Equal)
	all := append(s.queues, make([]*queue, len(missing))...)
	for i, key := range slices.Backward(missing) {
		at, _ := s.find(db, key)
		copy(all[at+i+1:], s.queues[at:])
		all[at+i], s.queues = &queue{db: db, key: key}, all[:at]
	}
	s.queues = all
}

// Serve retries the waiters whose keys were signaled since the last call. s must not be empty. As in Redis,
// keys are served in the order they became ready, and each key's waiters oldest first. Serving a waiter may
// make another key ready. Source: redis/src/blocked.c:handleClientsBlockedOnKeys (7.2).
func (s *Queues) Serve(r Runner) {
	for s.markReady(); len(s.ready) > 0; s.markReady() {
		q := s.ready[0]
		s.ready, q.ready = s.ready[1:], false
		q.serve(r)
	}
}

// find returns the index of a key's queue, and whether it exists.
func (s *Queues) find(db int, key []byte) (at int, ok bool) {
	return slices.BinarySearchFunc(s.queues, key, func(q *queue, key []byte) int {
		return cmp.Or(cmp.Compare(q.db, db), bytes.Compare(q.key, key))
	})
}

// markReady appends the newly signaled queues to s.ready. A queue that is already ready keeps its
// place.
func (s *Queues) markReady() {
	mark := func(q *queue) {
		if !q.ready {
			q.ready = true
			s.ready = append(s.ready, q)
		}
	}
	signals := s.signals.List()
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

func (q *queue) serve(r Runner) {
	have := q.keyType(r)
	for _, w := range q.waiters {
		if have == keyspace.String && !q.groups {
			break
		}
		if w.served || w.Wait.Group == nil && have != w.Wait.For || !r.MayRetry(w.Proposal, &w.Wait) {
			continue
		}
		mark := w.Reply.Mark()
		if w.served = !r.Retry(w.Proposal, w.Reply); !w.served {
			w.Reply.Truncate(mark)
		}
		have = q.keyType(r)
	}
	for len(q.waiters) > 0 && q.waiters[0].served {
		q.waiters = q.waiters[1:]
	}
}

// keyType returns the type of the queue's key, or String if the key is absent.
func (q *queue) keyType(r Runner) keyspace.Type {
	e, _ := r.Txn(q.db).Get(q.key)
	return e.Type()
}
