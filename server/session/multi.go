package session

import (
	"cmp"
	"context"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/admission"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/users"
)

// This file implements MULTI, EXEC, DISCARD and WATCH.

// InExec reports whether a queued command is running inside EXEC, where it must not block.
func (s *Session) InExec() bool { return s.executing }

// InTransaction reports whether a transaction is being queued or executed.
func (s *Session) InTransaction() bool { return s.txn != nil || s.executing }

// Multi begins a transaction.
func (s *Session) Multi() error {
	if s.txn != nil {
		return resp.ErrNestedMulti
	}
	s.txn, s.databases = pipeline.NewTransaction(s.db()), knownDatabases{n: s.shared.Machine.Databases()}
	if s.routed != nil {
		s.queueMemory.reservation.Relay()
	}
	s.Queued.Store(0)
	return nil
}

// Discard ends the transaction without running it.
func (s *Session) Discard() error {
	if s.txn == nil {
		return resp.ErrDiscardNoMulti
	}
	s.endTransaction()
	return nil
}

// Exec adds the transaction to the batch, which writes the reply.
func (s *Session) Exec() error {
	t, watches := s.txn, s.watches.keys
	if t == nil {
		return resp.ErrExecWithoutMulti
	}
	if !s.queueMemory.pin() { // the client was evicted and would never learn the outcome
		return route.NoMemory(false)
	}
	large := s.queueMemory.detach()
	defer large.Resize(0) // the batch is flushed below
	s.endTransaction()
	if !t.Dirty {
		if err := s.authorizeTransaction(t, len(watches) > 0); err != nil {
			return err
		}
	}
	if t.Reader != nil && t.Writes && !t.Dirty {
		f, err := s.followWrites(t)
		if err != nil {
			return s.batch.TransactionError(t, err)
		}
		defer f.Close() // the batch is flushed below
	}
	t.ExecArgs = s.args
	t.SetWatches(watches)
	s.execReplies = execReplies{silent: s.replyMode != ReplyOn}
	if err := s.batch.AddTransaction(t, s.execReplies.silent); err != nil {
		return s.batch.TransactionError(t, err)
	}
	s.consumeSkip()
	if t.HasLocal() || large != nil { // a queued SELECT or HELLO must take effect before the next command
		s.batch.Flush()
	}
	return nil
}

// Watch records the current versions of the keys in a WATCH command. Versions are identical on all
// nodes. A key that is already watched keeps its first version.
func (s *Session) Watch(args [][]byte) error {
	if s.txn != nil {
		return resp.ErrWatchInMulti
	}
	keys := args[1:]
	decl := s.shared.Catalog.Find(args)
	versions, err := s.versions(decl, keys)
	if err != nil {
		return err
	}
	s.watches.add(s.db(), keys, versions)
	s.WatchedKeys.Store(int32(len(s.watches.keys)))
	s.member.Invalidate()
	if run := s.shared.KeyCosts.Active(); run != nil {
		run.Record(decl, args, 0, len("+OK\r\n"))
	}
	return nil
}

func (s *Session) versions(decl *spec.Command, keys [][]byte) (versions []uint64, err error) {
	routed, err := s.batch.SyncKeys(decl, keys)
	if err != nil {
		return nil, err
	}
	if !routed {
		return s.shared.Machine.Versions(s.db(), keys), nil
	}
	err = s.batch.UseRouter(keys[0], func(ctx context.Context, c *router.Client, caller router.Caller) error {
		versions, err = c.Watch(ctx, caller, keys)
		return err
	})
	return versions, err
}

// Unwatch forgets the watched keys.
func (s *Session) Unwatch() {
	s.watches.clear()
	s.WatchedKeys.Store(0)
}

func (s *Session) endTransaction() {
	s.txn = nil
	s.Queued.Store(-1)
	s.queueMemory.release()
	s.fieldsets.endTransaction()
	s.Unwatch()
}

// markDirty makes EXEC abort the open transaction, if any.
func (s *Session) markDirty() {
	if s.txn != nil {
		s.txn.Dirty = true
	}
}

// enqueue appends a command to the transaction. cmd is nil for a data command.
func (s *Session) enqueue(args [][]byte, decl *spec.Command, cmd *Command) {
	t := s.txn
	if err := s.checkQueueable(args, decl, cmd); err != nil {
		t.Dirty = true
		s.replyError(err)
		return
	}
	clones, flat := t.Allocate(len(args), argBytes(args))
	q := pipeline.Queued{Args: copyArgs(clones, flat, args), Decl: decl}
	if cmd != nil {
		c := &queuedCommand{s: s, cmd: cmd}
		q.Local = c
		effects := c.predict(&q, s.Account())
		if effects.Selects {
			t.NextDB = effects.DB
		}
		t.NextProto = cmp.Or(effects.Proto, t.NextProto)
		if cmd.Fieldsets != nil {
			s.fieldsets.enqueue(cmd.Fieldsets, args)
		}
	}
	t.Append(q)
	s.Queued.Store(int32(len(t.Queue)))
	s.queueMemory.Set(t.Memory())
	if s.evictIfTooLarge(t.Memory()) {
		return
	}
	s.reply(func(w *resp.Writer) error {
		w.Simple("QUEUED")
		return nil
	})
}

// checkQueueable enforces the size limits. As in Redis Cluster, it also redirects a command when it
// is queued rather than at EXEC.
func (s *Session) checkQueueable(args [][]byte, decl *spec.Command, cmd *Command) error {
	size := int64(s.txn.Size + admission.Size(args))
	if limit := s.shared.Settings.MaxCommand.Load(); size > limit {
		return route.TooLarge(limit)
	}
	if size > largeTransactionBytes && s.in != nil {
		s.in.KeepArgs(0) // size includes them
	}
	if err := s.queueMemory.reserve(s.ctx, size); err != nil {
		return err
	}
	if err := s.queueDerived(decl, cmd); err != nil {
		return err
	}
	if cmd != nil && decl.Name != "SPUBLISH" {
		return nil
	}
	if cmd != nil {
		_, err := s.batch.Gate.Check(decl, args)
		return err
	}
	return s.checkRedirect(decl, args)
}

// checkRedirect returns the error for a data command that the client must send elsewhere.
func (s *Session) checkRedirect(decl *spec.Command, args [][]byte) error {
	if here, err := s.batch.Gate.Check(decl, args); !here {
		return err
	}
	if leader, ok := s.RedirectTarget(decl, args); ok {
		key, _ := spec.FirstKey(decl, args)
		return s.Redirect(leader, key)
	}
	return nil
}

// authorizeQueue checks the queued commands again at EXEC, because the ACL may have changed and a
// queued AUTH changes the user. As in Redis, a denied command gets an error and the others run.
func (s *Session) authorizeQueue(t *pipeline.Transaction) {
	a, db, denied := s.Account(), t.DB(), false
	for i := range t.Queue {
		q := &t.Queue[i]
		if c, ok := q.Local.(*queuedCommand); ok {
			effects := c.predict(q, a)
			if a = effects.Account; effects.Selects {
				db = effects.DB
			}
			if c.cmd.Inline != nil && a.Check(q.Decl, q.Args).Reason == acl.Allowed {
				q.Inline = c.inline
			}
			continue
		}
		if s.routed == nil { // a router sends the databases instead of SELECT
			q.DB = db // a SELECT that is now denied has no effect
		}
		if a.All() {
			continue
		}
		if err := s.AuthorizeQueued(a, q.Decl, q.Args); err != nil {
			q.Local, denied = &queuedCommand{s: s, denial: err}, true
		}
	}
	if denied {
		t.Resummarize()
	}
}

// queuedCommand is the pipeline.LocalCommand for a session command, or for a denied data command.
type queuedCommand struct {
	s        *Session
	cmd      *Command // nil if denial is set
	denial   error
	prepared func(*resp.Writer) error // if set, writes the reply in place of cmd
	replay   func(*resp.Writer) error // if set, the command has already run, and this writes its reply
}

func (c *queuedCommand) Run(q *pipeline.Queued, w *resp.Writer) (silent bool) {
	s, mark := c.s, w.Mark()
	var err error
	if c.replay != nil {
		err = c.replay(w)
	} else {
		err = c.call(q, w)
	}
	if err != nil {
		w.Truncate(mark)
		s.batch.WriteElementError(w, s.WireError(err, nil))
	}
	if s.execReplies.silent && !s.forceReply {
		w.Truncate(mark)
	}
	s.forceReply = false
	return s.execReplies.silent
}

// call authorizes and runs the command. After an error, the caller must discard the output.
func (c *queuedCommand) call(q *pipeline.Queued, w *resp.Writer) error {
	s := c.s
	defer func(exec [][]byte) { s.executing, s.args = false, exec }(s.args)
	s.executing, s.args = true, q.Args
	err := c.denial
	if err == nil && (s.hasEnded() || s.NeedsPassword() && q.Decl.Flags&spec.NoAuth == 0) {
		err = resp.ErrNoAuth
	}
	if err == nil && !s.Account().All() {
		err = s.AuthorizeQueued(s.Account(), q.Decl, q.Args)
	}
	if err != nil {
		s.batch.Recorder.Rejected(q.Decl)
		return err
	}
	start, waited := s.shared.Now(), s.waiter.Waited
	if c.prepared != nil {
		err = c.prepared(w)
	} else {
		err = s.runHandler(c.cmd, q.Args, w)
	}
	s.record(c.cmd, q.Args, s.shared.Now().Sub(start)-(s.waiter.Waited-waited), err)
	return err
}

// inline runs the command while the transaction is applied. The result runs on the session's goroutine.
func (c *queuedCommand) inline(args [][]byte) func(*resp.Writer) {
	reply := c.cmd.Inline(c.s, args)
	return func(w *resp.Writer) {
		reply(w)
		c.s.record(c.cmd, args, 0, nil)
	}
}

func (c *queuedCommand) NextAccount(q *pipeline.Queued, a *users.Account) *users.Account {
	return c.predict(q, a).Account
}

// predict returns the command's effects when run as account a. A denied command has no effects. The
// returned Account is never nil.
func (c *queuedCommand) predict(q *pipeline.Queued, a *users.Account) (e Effects) {
	if c.cmd != nil && c.cmd.Predict != nil && c.replay == nil && a.Check(q.Decl, q.Args).Reason == acl.Allowed {
		e = c.cmd.Predict(c.s, a, q.Args)
	}
	e.Account = cmp.Or(e.Account, a)
	return e
}
