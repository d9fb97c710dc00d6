package unit

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// Deleting many keys or members in a unit needs memory for the undo log, and one command can delete more than
// fits. If nothing but deletions remains, nothing can fail any more, so the unit continues without its log.
// Otherwise the command is interrupted and the unit rolled back.

const errUndoMemory resp.LimitError = "OOM the deleted data must be kept for a rollback, which needs more memory than " +
	"a node has free (see memory_capacity in INFO; raise GOMEMLIMIT or the nodes' memory)"

// interrupt is the panic that stops a handler, so that its loops need no checks of their own.
type interrupt struct{}

// Write runs a write command, inside a unit or not. In a metered unit, it interrupts a command whose undo
// log outgrows the free memory.
func (u *Unit) Write(c *dispatch.Command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if u.Overdrawn && !u.certain && !t.Imported && u.addsWhenFull(c, t, args) {
		return resp.LimitError(resp.ErrOOM)
	}
	if u.Cold != nil && t.ChargesForCold() && !t.Imported && !u.Cold.Thaw(c, &t.View, args, u.open) {
		return dispatch.ErrNoThaw
	}
	if u.metered {
		return u.writeInterruptibly(c, t, args, w)
	}
	return c.RunWrite(t, args, w)
}

// addsWhenFull is like dispatch.Command.AddsWhenFull, but also reports true for a DenyOOM command in an open unit while
// the keyspace is full. Redis allows such a command in a script that has already written.
func (u *Unit) addsWhenFull(c *dispatch.Command, t *keyspace.Txn, args [][]byte) bool {
	return u.open && u.budget.Full() && budget.NeedOf(c) == budget.NeedsMemory || c.AddsWhenFull(&t.View, args)
}

func (u *Unit) writeInterruptibly(c *dispatch.Command, t *keyspace.Txn, args [][]byte, w *resp.Writer) (err error) {
	log := u.keys.UndoLog()
	// Half of the free memory is left for the arguments and effects of so large a command, and for the rollback.
	u.spare = (u.capacity - u.keys.Bytes() - int64(log.Size())) / 2
	log.LimitWaste(0, u) // a log that is not needed should not fill the node first
	defer func() {
		if log.LimitWaste(0, nil); u.limit != errUndoMemory {
			return // any other panic keeps its stack
		}
		_ = recover()
		if effects := t.Effects(); effects != nil {
			effects.Retract()
			effects.End()
		}
		t.Memory.Finish()
		err = errUndoMemory
	}()
	return c.RunWrite(t, args, w)
}

// Overflow implements dict.OverflowHandler.
func (u *Unit) Overflow() {
	switch {
	case u.dropUndoLog():
	case u.spare > 0:
		u.keys.UndoLog().LimitWaste(u.spare, u)
		u.spare = 0
	default:
		u.limit = errUndoMemory
		panic(interrupt{})
	}
}

// dropUndoLog makes a transaction certain to commit, if the current command and all later ones are deletions. It
// reports whether it did.
func (u *Unit) dropUndoLog() bool {
	for len(u.queued) > 0 && !u.mayHitLimit(&u.queued[len(u.queued)-1]) {
		u.queued = u.queued[:len(u.queued)-1]
	}
	if u.queued == nil || u.running < len(u.queued) {
		return false
	}
	u.certain = true
	u.keys.UndoLog().Abandon()
	return true
}

func (u *Unit) mayHitLimit(cmd *entry.Command) bool {
	if cmd.Read {
		return false
	}
	c, err := u.table.Find(cmd.Args, u.version)
	return err != nil || cmd.Caller != nil && cmd.Caller.Abort || !c.OnlyDeletes || u.Cold != nil && c.UsesValues(cmd.Args)
}
