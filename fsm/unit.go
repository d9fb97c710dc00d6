package fsm

import (
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/feature"
)

// savepoint is the state at the start of a unit that the undo log does not cover.
type savepoint struct {
	changes backlog.Mark
	flushes int
	actions int
	logged  uint64
}

func (a *applier) beginUnit() savepoint {
	a.unit.Begin(a.m.keys, &a.budget)
	a.m.keys.Losses().BeginUnit()
	a.m.pressure.ResetWrites()
	return savepoint{a.m.changes.Mark(), len(a.progress.Flushes), a.progress.Actions.BeginUnit(), a.logged}
}

// endUnit commits the unit, or rolls it back and returns the limit that it exceeded. After a commit, the
// caller must publish the messages.
func (a *applier) endUnit(start savepoint) error {
	a.m.memory.ResetReplies()
	if a.version() >= feature.WorkingMemory && !a.unit.ReadOnly() {
		a.m.usageHash += uint64(a.m.keys.UndoLog().Size())
	}
	err := a.unit.End()
	if err != nil {
		a.m.group.AfterRollback(a.system.Shards())
		a.m.keys.Losses().UndoUnit()
		a.m.changes.Undo(start.changes)
		a.progress.Actions.RollBack(start.actions)
		// Later commands get the random seeds that they would have without the unit, which recovery omits.
		a.progress.Flushes, a.logged, a.txn = a.progress.Flushes[:start.flushes], start.logged, nil
	}
	return err
}
