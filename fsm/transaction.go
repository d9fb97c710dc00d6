package fsm

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
)

// runTransaction runs the EXEC p, which is at index i in the batch.
func (a *applier) runTransaction(i int, p *entry.Proposal, w *resp.Writer) {
	if a.guard.Enabled() && a.guard.Refuses(p.Commands, p.Watches, w) {
		return
	}
	if a.budget.Enabled() && slices.ContainsFunc(p.Commands, dispatch.IsLogged) {
		fits, err := a.admit(p, 0, len(p.Commands))
		if !fits {
			a.cut = entry.Cut{Set: true, Proposal: i}
			return
		}
		if err != nil {
			w.Error(resp.ExecAbort(err))
			return
		}
	}
	if !guard.WatchesUnchanged(a.m.keys, a.system.Shards(), p.Watches, a.now) {
		w.NullArray()
		return
	}
	if !a.checkAttempts(p, w) {
		return
	}
	a.m.changes.BeginGroup()
	if a.version() >= feature.AtomicLimits {
		a.runAllOrNothing(i, p, w)
	} else {
		a.runWithoutRollback(i, p, w)
	}
	a.m.changes.EndGroup()
	a.m.once.EndTransaction(a.m.replies)
	a.serveWaiters()
}

// runAllOrNothing runs a transaction's commands as one unit.
func (a *applier) runAllOrNothing(i int, p *entry.Proposal, w *resp.Writer) {
	mark := w.Mark()
	w.Array(len(p.Commands))
	start := a.beginUnit()
	a.unit.Queue(p.Commands, a.m.commands, a.version())
	for j := 0; j < len(p.Commands) && !a.unit.Aborted(); j++ {
		a.unit.Advance(j)
		a.runQueued(i, p, j, w)
	}
	if err := a.endUnit(start); err != nil {
		if errors.Is(err, resp.ErrOOM) || errors.Is(err, resp.ErrGrowth) && a.budget.FollowsCapacity() { // their texts blame maxmemory
			err = unit.ErrMemory
		}
		a.m.once.RolledBack()
		dispatch.WriteError(w, mark, resp.ExecAbort(err))
		return
	}
	if p.Between != nil {
		for j := range len(p.Commands) + 1 {
			a.unit.Publish(j)
			p.Between(j)
		}
	}
	a.unit.Publish(len(p.Commands))
}

// runWithoutRollback runs a transaction's commands below feature.AtomicLimits, where a limit fails single
// commands.
func (a *applier) runWithoutRollback(i int, p *entry.Proposal, w *resp.Writer) {
	w.Array(len(p.Commands))
	for j := range len(p.Commands) + 1 {
		if p.Between != nil {
			p.Between(j)
		}
		if j < len(p.Commands) {
			a.runQueued(i, p, j, w)
		}
	}
}

func (a *applier) runQueued(i int, p *entry.Proposal, j int, w *resp.Writer) {
	if !a.guard.Enabled() || !a.guard.RefusesRead(p.Commands[j:j+1], w) {
		a.runAdmitted(i, p, j, w)
	}
}
