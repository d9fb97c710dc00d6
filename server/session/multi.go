package session

import (
	"bytes"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/users"
)

// multi is the session's transaction and the keys that it watches.
type multi struct {
	s         *Session
	txn       *transaction // nil outside MULTI
	watches   []api.Watch
	place     *request.Place // the memory that a large transaction takes
	executing bool           // a queued session command runs within EXEC: nothing may wait
}

// InExec says whether a queued command runs within EXEC: nothing may wait then.
func (m *multi) InExec() bool { return m.executing }

// Multi begins a transaction.
func (m *multi) Multi() error {
	if m.txn != nil {
		return resp.ErrNestedMulti
	}
	m.txn = &transaction{db: m.s.db, selected: m.s.db}
	m.s.Client.multi.Store(0)
	return nil
}

// Discard ends the transaction without running anything.
func (m *multi) Discard() error {
	if m.txn == nil {
		return resp.ErrDiscardNoMulti
	}
	m.endTransaction()
	return nil
}

// Exec puts the transaction into the segment, which writes the reply.
func (m *multi) Exec() error {
	t := m.txn
	if t == nil {
		return resp.ErrExecWithoutMulti
	}
	if t.large && !m.place.Keep() { // the connection is being closed: the client would not learn the outcome
		return errNoRoom
	}
	t.watches, t.exec = m.watches, m.s.current
	m.endTransaction()
	if !t.dirty {
		m.judge(t)
	}
	if len(t.watches) > 0 && !t.keyed {
		t.keyed, t.firstKey = true, t.watches[0].Key
	}
	if err := m.s.addTransaction(t); err != nil {
		return err
	}
	if t.own > 0 { // a SELECT, a HELLO … in it is for what comes after
		m.s.segment.flush()
	}
	return nil
}

// Watch notes the versions of the keys that a WATCH names. The read is linearizable at every
// level, and a follower does it if it does a GET. The versions are the same on every node.
func (m *multi) Watch(args [][]byte) error {
	if m.txn != nil {
		return resp.ErrWatchInMulti
	}
	now, err := m.watchBarrier()
	if err == nil { // has keys removed that have expired: they are watched as absent
		err = m.s.readAt(&api.Content{Atomic: true, Watches: m.watchesOf(args[1:])}, now, nil)
	}
	if err != nil {
		m.s.refused = err
		return wireError(err, &item{decl: m.s.called(args), args: args}, m.s)
	}
	var fresh [][]byte
	for _, key := range args[1:] {
		if !m.isWatched(key) {
			fresh = append(fresh, bytes.Clone(key))
		}
	}
	for i, version := range m.s.Machine.Versions(m.s.db, fresh) {
		m.watches = append(m.watches, api.Watch{DB: m.s.db, Key: fresh[i], Version: version})
	}
	m.s.watching.Store(int32(len(m.watches)))
	return nil
}

// watchBarrier waits until the versions of keys may be read.
func (m *multi) watchBarrier() (now int64, err error) {
	var moved *api.NotLeaderError
	if m.s.refused != nil && !(m.s.readsHere() && errors.As(m.s.refused, &moved)) {
		return 0, m.s.refused
	}
	return m.s.barrier(m.s.readsHere())
}

// watchesOf returns watches without versions.
func (m *multi) watchesOf(keys [][]byte) []api.Watch {
	watches := make([]api.Watch, len(keys))
	for i, key := range keys {
		watches[i] = api.Watch{DB: m.s.db, Key: key}
	}
	return watches
}

// isWatched says whether a key is watched already: its first version counts.
func (m *multi) isWatched(key []byte) bool {
	for i := range m.watches {
		if m.watches[i].DB == m.s.db && bytes.Equal(m.watches[i].Key, key) {
			return true
		}
	}
	return false
}

// Unwatch forgets the watched keys.
func (m *multi) Unwatch() {
	m.watches = nil
	m.s.watching.Store(0)
}

// endTransaction leaves MULTI and forgets the watched keys.
func (m *multi) endTransaction() {
	if m.txn != nil && m.txn.large {
		m.place.Take(0)
	}
	m.txn = nil
	m.s.Client.multi.Store(-1)
	m.s.multiMem.Store(0)
	m.Unwatch()
}

// enqueue appends a command to the transaction. If it is refused, EXEC will abort.
func (m *multi) enqueue(args [][]byte, decl *spec.Command, cmd *Command) {
	t := m.txn
	if err := m.admit(args, decl, cmd); err != nil {
		t.dirty = true
		m.s.respond(func(*resp.Writer) error { return err })
		return
	}
	q := queued{args: cloneArgs(args), decl: decl, cmd: cmd}
	m.foresee(q)
	t.note(q)
	m.s.Client.multi.Store(int32(len(t.queue)))
	m.s.multiMem.Store(int64(t.size))
	m.s.respond(func(w *resp.Writer) error {
		w.Simple("QUEUED")
		return nil
	})
}

// admit says why a command may not be queued. One that the leader has to run is redirected
// now, not at EXEC, as in a Redis cluster.
func (m *multi) admit(args [][]byte, decl *spec.Command, cmd *Command) error {
	t := m.txn
	if t.size+argBytes(args) > int(m.s.Settings.MaxCommand.Load()) {
		return TooLarge(m.s.Settings.MaxCommand.Load())
	}
	if n := t.size + argBytes(args); n > largeQueue {
		if !m.place.Take(int64(n)) {
			return errNoRoom
		}
		t.large = true
	}
	if cmd != nil {
		return nil
	}
	if _, keyed := spec.FirstKey(decl, args); !keyed || m.s.runsHere(decl) {
		return nil
	}
	if leader, self, known := m.s.Replicator.Leader(); known && !self {
		return moved(leader, &item{decl: decl, args: args}, m.s)
	}
	return nil
}

// largeQueue is the size in bytes above which a transaction uses the memory for large
// commands.
const largeQueue = 1 << 20

// foresee notes what a queued session command will decide for the data commands after it. A
// HELLO that authenticates is checked against the current password.
func (m *multi) foresee(q queued) {
	if q.cmd == nil {
		return
	}
	f := m.foreseen(m.s.access.account, &q)
	if f.Selects {
		m.txn.selected = f.DB
	}
	if f.Proto != 0 {
		m.txn.proto = f.Proto
	}
}

// foreseen says what a queued session command will decide if a runs it. A command that a may
// not run decides nothing. Account is the user after it.
func (m *multi) foreseen(a *users.Account, q *queued) (f Foreseen) {
	if q.cmd.Foresee != nil && a.Check(q.decl, q.args).Reason == acl.Allowed {
		f = q.cmd.Foresee(m.s, a, q.args)
	}
	if f.Account == nil {
		f.Account = a
	}
	return f
}

// judge checks at EXEC whether the user may still run the queued commands: the rules can have
// changed, and a queued AUTH changes the user. A command that is not permitted is replaced
// by one that answers with the error; the others run, as in Redis.
func (m *multi) judge(t *transaction) {
	a, denied, db := m.s.access.account, false, t.db
	for i := range t.queue {
		q := &t.queue[i]
		if q.cmd != nil {
			f := m.foreseen(a, q)
			if a = f.Account; f.Selects {
				db = f.DB
			}
			q.permitted = q.cmd.Between != nil && a.Check(q.decl, q.args).Reason == acl.Allowed
			continue
		}
		q.db = db // a SELECT that is refused now chooses nothing
		if a.All() {
			continue
		}
		if err := m.s.permittedAtExec(a, q); err != nil {
			denied = true
			q.cmd = &Command{Command: *q.decl, Run: func(*Session, [][]byte, *resp.Writer) error { return err }, denied: true}
		}
	}
	if !denied {
		return
	}
	t.data, t.own, t.writes, t.denyOOM, t.keyed, t.firstKey = 0, 0, false, false, false, nil
	for _, q := range t.queue {
		t.count(q)
	}
}

// runQueued runs a session command of a transaction. It must not wait for the
// client: InExec tells it so.
func (m *multi) runQueued(q *queued, w *resp.Writer) {
	m.executing = true
	defer func() { m.executing = false }()
	mark := w.Mark()
	var err error
	if !q.cmd.denied && !m.s.access.account.All() {
		err = m.s.permittedAtExec(m.s.access.account, q)
	}
	if err == nil {
		err = q.cmd.Run(m.s, q.args, w)
	}
	if err != nil {
		w.Truncate(mark)
		m.s.writeError(w, wireError(err, nil, m.s))
	}
}
