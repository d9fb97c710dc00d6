package fsm

import (
	"math"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/once"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// IsDuplicate reports whether a user's deduplicated command was already applied, in which case it
// needs no memory.
func (m *Machine) IsDuplicate(user string, db int, args [][]byte) bool {
	if !once.IsDeduplicated(args) {
		return false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.load()
	call := once.Call{Store: m.replies, System: s.system, Table: m.commands, Now: s.now, Owner: once.Owner([]byte(user), s.system), DB: db, Args: args}
	return call.IsDuplicate()
}

// runBuiltin runs a RAFT.* command that the Machine implements itself. All but RAFT.IMPORT and RAFT.SESSION
// are prefixes, which run the command that follows.
func (a *applier) runBuiltin(c *dispatch.Command, db int, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Read {
		return dispatch.ErrNotARead
	}
	if c.Container == generic.NameImport {
		return a.runImport(c.Name, cmd.Args, w)
	}
	a.m.replies.Track(a.m.keys.UndoLog())
	if c.Name == generic.NameSession {
		call := a.onceCall(db, cmd)
		return call.Session(a.Txn(db).Seed, w)
	}
	inner, args, err := c.Wrapped(cmd.Args, a.version())
	if err != nil {
		return err
	}
	ran := false
	run := func(w *resp.Writer) error {
		wrapped := entry.Command{Args: args, Caller: cmd.Caller}
		err := a.runInner(inner, db, &wrapped, w)
		cmd.ScriptError, cmd.SawOOM, ran = wrapped.ScriptError, wrapped.SawOOM, true
		return err
	}
	if c.Name == generic.NameFence {
		return a.fence(run, w)
	}
	call := a.onceCall(db, cmd)
	if c.Name == generic.NameOnce {
		err := a.m.once.Once(&call, a.atomic, run, w)
		// RAFT.ONCE repeated a stored reply, which does not record whether a script produced it.
		if err == nil && !ran {
			cmd.ScriptError = inner.Spec().Group == spec.Scripting
		}
		return err
	}
	return a.m.once.Idempotent(&call, args, run, w)
}

// runInner runs the command that follows a prefix.
func (a *applier) runInner(c *dispatch.Command, db int, cmd *entry.Command, w *resp.Writer) error {
	t := a.Txn(db)
	t.Access = nil // access statistics are node-local
	defer func() { t.Access, t.Empty = a.m.access, false }()
	switch {
	case c.InMachine:
		return a.runBuiltin(c, db, cmd, w)
	case c.Script != nil:
		return a.runScript(c, db, cmd, w)
	case c.Write == nil:
		t.Steps = 0 // every replica runs a read inside a prefix command, so it is charged like a write
		err := a.runRead(c, t, cmd, w)
		a.budget.Spend(t.Steps)
		return err
	}
	return a.chargedWrite(c, t, cmd.Args, w)
}

// fence implements RAFT.FENCE. Unless it exceeds a limit, a failed command still consumes its token,
// because replicas that discard the reply cannot tell whether a read failed.
func (a *applier) fence(run once.Command, w *resp.Writer) error {
	w.Array(2)
	err := run(w)
	if !dispatch.Aborts(err, a.version()) {
		w.Int(int64(a.m.replies.Fence(a.at.Index)))
	}
	return err
}

// onceCall describes cmd for package once. It identifies the caller only by what is in the log.
func (a *applier) onceCall(db int, cmd *entry.Command) once.Call {
	var user []byte
	if cmd.Caller != nil && a.batch.Version >= feature.Dedup {
		user = cmd.Caller.User
	}
	allowance := int64(math.MaxInt64)
	if a.limitsMemory() && a.version() >= feature.ReservedMemory {
		allowance = a.budget.WorkingMemory(false)
	}
	return once.Call{
		Store: a.m.replies, System: a.system, Table: a.m.commands, Now: a.now, Allowance: allowance,
		Owner: once.Owner(user, a.system), DB: db, Args: cmd.Args,
	}
}

// isDuplicate reports whether a deduplicated command was already applied. Such a command only
// returns the stored reply; rejecting it would wrongly tell the client that it never ran.
func (a *applier) isDuplicate(db int, cmd *entry.Command) bool {
	if !once.IsDeduplicated(cmd.Args) {
		return false
	}
	call := a.onceCall(db, cmd)
	return call.IsDuplicate()
}

// checkAttempts reports whether every RAFT.ONCE in a transaction may run. If one may not, it writes
// the error and the whole transaction is aborted. The result holds for the whole transaction,
// because no stored reply is dropped before it ends.
func (a *applier) checkAttempts(p *entry.Proposal, w *resp.Writer) bool {
	var all []once.Attempt
	for j := range p.Commands {
		cmd := &p.Commands[j]
		if cmd.Read || !once.IsOnce(cmd.Args) || a.version() < feature.Dedup {
			continue
		}
		call := a.onceCall(p.DBOf(j), cmd)
		t, err := call.Attempt()
		if err != nil {
			dispatch.WriteError(w, w.Mark(), err)
			return false
		}
		all = append(all, t)
	}
	if once.Conflict(all) {
		w.Error(resp.ErrSeqReused)
		return false
	}
	return true
}
