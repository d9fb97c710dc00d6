package fsm

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// runCommand runs one command. hint is its prefetch slot, or -1. empty is true if the command is a
// blocking command that found no data. An error is written to w as well.
func (a *applier) runCommand(db int, cmd *entry.Command, w *resp.Writer, hint int) (empty bool, err error) {
	if a.step == nil {
		a.progress.Command = cmd
	}
	if cmd.Read {
		a.local++
	} else {
		a.logged++
		a.noteArrival(cmd)
	}
	if !a.m.keys.HasDB(db) {
		w.Error(resp.ErrDBRange)
		return false, resp.ErrDBRange
	}
	if s := a.m.salvage; s != nil {
		defer s.traceCommand(db, cmd)()
	}
	t := a.Txn(db)
	if cmd.Read {
		t.Seed = prng.Seed(a.batch.ID, 1<<63|a.local)
	} else {
		t.Seed = prng.Seed(a.batch.ID, a.logged)
	}
	t.Hits, t.Misses, t.OwnedBytes, t.Empty = 0, 0, a.ownedBytes, false
	t.Expect(&a.m.prefetch.Keys, hint)
	a.m.prefetch.Keys.ExpectMember(a.m.keys, hint)
	mark := w.Mark()
	w.LongDoubles(a.version() < feature.Redis72)
	a.beginMetering(cmd, w)
	c, err := a.m.prefetch.Find(&a.finder, hint, cmd.Args, a.version())
	began := int64(0)
	if w != nil && err == nil {
		began = a.m.timer.Start(c, cmd)
	}
	a.m.observers.SetPosition(cmd.Position)
	a.m.changes.BeginGroup()
	switch {
	case err != nil:
	case a.lockedByImport() && c.ChangesData():
		err = resp.ErrImporting
	case c.Script != nil:
		err = a.runScript(c, db, cmd, w)
		t.Empty = false // scripts never block
	case c.InMachine:
		err = a.runBuiltin(c, db, cmd, w)
	case c.Write == nil:
		err = a.runRead(c, t, cmd, w)
	case cmd.Read:
		err = dispatch.ErrNotARead // only this node runs it, so it must not write
	default:
		err = a.chargedWrite(c, t, cmd.Args, w)
	}
	a.m.changes.EndGroup()
	a.m.observers.SetPosition(0)
	err = a.endMetering(w, err)
	a.m.timer.Stop(cmd, began)
	a.m.keepUpInEntry()
	a.m.checkGrowth()
	if a.unit.Open() {
		a.m.pressure.CountWrite()
	} else {
		a.m.pressure.ResetWrites()
	}
	if err != nil {
		if dispatch.Aborts(err, a.version()) && (!cmd.Read || a.unit.ReadOnly()) {
			a.unit.Fail(err)
			a.noteRollback(w)
		}
		dispatch.WriteError(w, mark, err)
	}
	if w != nil { // count only lookups by this node's clients
		a.m.status.countLookups(t.Hits, t.Misses)
	}
	return t.Empty, err
}

// noteArrival describes a logged command in a.arrival.
func (a *applier) noteArrival(cmd *entry.Command) {
	if a.arrival.Time = 0; cmd.Caller != nil && a.batch.Version >= feature.Series810 {
		a.arrival.Time = cmd.Caller.Arrived
	}
	if !a.atomic {
		a.arrival.Unit = a.batch.ID + a.logged
	}
}

// Txn returns the entry's Txn for db.
func (a *applier) Txn(db int) *keyspace.Txn {
	if a.txn == nil || a.txn.DB() != db {
		a.txn = a.m.keys.Txn(db, a.now, 0)
		a.txn.ClusterVersion, a.txn.Access = a.version(), a.m.access
		a.txn.Imported = a.step != nil
		a.txn.Memory, a.txn.Budget, a.txn.Arrival = &a.m.memory, &a.budget, &a.arrival
		if a.txn.Imported && a.step.Replica() {
			a.txn.ExpireNothing()
		}
	}
	return a.txn
}

const errAbortedBefore resp.LimitError = "ERR the command reached a limit when it first ran"

// chargedWrite runs a write command and charges its work.
func (a *applier) chargedWrite(c *dispatch.Command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if caller := a.progress.Command.Caller; caller != nil && caller.Abort {
		return errAbortedBefore
	}
	if c.Prefixes != nil {
		return a.writeIndexes(c, t, args, w)
	}
	return a.write(c, t, args, w)
}

// writeIndexes is write for a command that concerns search indexes, whose definitions all groups share.
func (a *applier) writeIndexes(c *dispatch.Command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if a.changesCommon(c) && !a.system.Shards().IsHome() {
		return guard.ErrNotHome
	}
	if caller := a.progress.Command.Caller; caller != nil {
		if err := c.CheckPrefixes(&t.View, args, permission.Decode(caller.Permissions)); err != nil {
			return err
		}
	}
	return a.write(c, t, args, w)
}

func (a *applier) write(c *dispatch.Command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if t.ChargesForCold() {
		a.budget.Spend(a.coldUses.Steps(c, &t.View, args))
	}
	t.Steps = 0
	catalog := t.Catalog()
	err := a.unit.Write(c, t, args, w)
	a.budget.Spend(t.Steps)
	if t.Catalog() != catalog {
		a.budget.PaceDefinitions(a.m.definitions())
		if t.Sharded() && !t.Catalog().SameIndexes(catalog) {
			a.system = global.Revise(a.system)
		}
	}
	if err == nil {
		a.progress.NoteWrite(c, t, args)
		if a.guard.Enabled() && c.IsFlush() {
			a.system = a.m.group.AfterFlush(a.system)
		}
	}
	return err
}

// runRead runs a read in an entry. If the read is logged, every replica builds the reply, so that all
// agree on whether it fits.
func (a *applier) runRead(c *dispatch.Command, t *keyspace.Txn, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Caller != nil && cmd.Caller.Abort {
		return errAbortedBefore
	}
	if c.FindsKeys() {
		if err := c.CheckCaller(&t.View, cmd); err != nil {
			return err
		}
	}
	if cmd.Read || !a.limitsMemory() {
		return c.RunRead(&t.View, cmd.Args, w)
	}
	a.budget.Spend(a.coldUses.Steps(c, &t.View, cmd.Args))
	access := t.Access
	defer func() { t.Access = access }()
	t.Access, t.Steps = nil, 0 // access statistics are node-local

	var reply resp.Writer
	reply.Record(int(min(max(a.WorkingMemory(), workmem.Ordinary)/workmem.ReplyCopies, math.MaxInt32)), false)
	reply.SetGuard(t.Memory)
	err := c.RunRead(&t.View, cmd.Args, &reply)
	a.budget.Spend(t.Steps + reply.Mark()/budget.BytesPerStep)
	t.Steps = 0
	switch {
	case errors.Is(err, resp.Error(resp.ErrReplyTooLong)): // a limit here, because every replica has seen it
		err = resp.ErrReplyTooLong
	case err != nil:
	case reply.TooLong() || !t.Memory.ReserveReply(reply.Mark()):
		err = resp.ErrWorkingMemory
	default:
		w.AppendRecording(reply.Bytes())
	}
	return c.CheckMemory(&t.View, w, err)
}

// beginMetering prepares the Machine's Meter for cmd.
func (a *applier) beginMetering(cmd *entry.Command, w *resp.Writer) {
	m := &a.m.memory
	if w.SetGuard(m); cmd.Read {
		// Other replicas could not follow if this node aborted the transaction. The server logs the
		// reads of a transaction that may be too large.
		m.Limit, m.Required = nil, a.unit.Open() && !a.unit.ReadOnly()
	}
}

// endMetering undoes beginMetering. err is the command's result, which it may replace.
func (a *applier) endMetering(w *resp.Writer, err error) error {
	m := &a.m.memory
	if m.Finish(); !a.unit.Open() {
		m.ResetReplies()
	}
	m.Limit = a
	if w.SetGuard(nil); w.Refused() {
		return resp.ErrWorkingMemory
	}
	return err
}

// limitsMemory reports whether logged commands have a limit on their working memory. An import must
// accept whatever its source has run.
func (a *applier) limitsMemory() bool { return a.budget.LimitsMemory() && a.step == nil }

// WorkingMemory implements workmem.Limit.
func (a *applier) WorkingMemory() int64 {
	if !a.limitsMemory() {
		return math.MaxInt64
	}
	return a.budget.WorkingMemory(a.unit.Open())
}

// MaxGrowth implements workmem.Limit.
func (a *applier) MaxGrowth() int64 {
	if !a.budget.HasCeiling() || a.step != nil {
		return math.MaxInt64
	}
	return a.budget.GrowthLeft()
}

// FreeForDefinitions implements workmem.Limit.
func (a *applier) FreeForDefinitions() int64 { return a.budget.FreeForDefinitions(a.m.definitions()) }

// LimitsParsing implements workmem.Limit.
func (a *applier) LimitsParsing() bool { return a.version() >= feature.ReservedMemory }

// noteRollback marks the client's command, which may be a prefix of the one that hit a limit. w receives
// its reply.
func (a *applier) noteRollback(w *resp.Writer) {
	if w != nil {
		a.progress.Command.RolledBack = true
	}
}
