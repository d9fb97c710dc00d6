package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
)

// admit checks the budget for p.Commands[from:to], which is one command or a whole transaction, and
// evicts keys for them as Redis does. If fits is false, the commands are deferred to a later entry.
// If err is set, they are rejected.
func (a *applier) admit(p *entry.Proposal, from, to int) (fits bool, err error) {
	// A proposal that was logged in chunks is deferred as a whole or not at all.
	deferrable := a.ownedBytes == 0 || !slices.ContainsFunc(p.Commands[:from], dispatch.IsLogged)
	if !a.budget.Begin(deferrable) || a.coldUses.Defers() && deferrable {
		return false, nil
	}
	need := budget.NeedsNothing
	for j := from; j < to && need != budget.NeedsMemory && a.budget.AboveThreshold(); j++ {
		need = max(need, a.memoryNeed(p.DBOf(j), &p.Commands[j]))
	}
	return a.budget.Admit(need, deferrable, a)
}

func (a *applier) memoryNeed(db int, cmd *entry.Command) budget.Need {
	c, _ := a.resolve(cmd, -1)
	if c == nil {
		return budget.NeedsNothing
	}
	need := budget.NeedOf(c)
	if need == budget.NeedsMemory && a.isDuplicate(db, cmd) {
		return budget.NeedsNothing
	}
	return need
}

// resolve returns a logged command without its prefixes, or nil if it is a read or invalid.
func (a *applier) resolve(cmd *entry.Command, hint int) (*dispatch.Command, [][]byte) {
	if cmd.Read {
		return nil, nil
	}
	c, err := a.m.prefetch.Find(&a.finder, hint, cmd.Args, a.version())
	args := cmd.Args
	if err == nil && c.Words > 0 {
		c, args, err = c.Innermost(args, a.version())
	}
	if err != nil {
		return nil, nil
	}
	return c, args
}

// checkLimits returns an error if an admitted command would exceed a limit of its transaction or
// the growth limit. hint is its prefetch slot, or -1.
func (a *applier) checkLimits(db int, cmd *entry.Command, hint int) (err error) {
	if a.atomic {
		err = a.unit.CheckTransaction(a.budget.TransactionSteps(), a.system)
	}
	if err == nil && a.budget.HasCeiling() && a.m.keys.HasDB(db) {
		if c, args := a.resolve(cmd, hint); c != nil {
			err = a.budget.CheckCommand(c, &a.Txn(db).View, args)
		}
	}
	if err != nil && a.isDuplicate(db, cmd) {
		return nil
	}
	return err
}
