package fsm

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// The reasons that EXECABORT gives for the limits of a transaction itself.
const (
	errTransactionSteps  resp.LimitError = "ERR the transaction takes more steps than transaction-max-steps allows"
	errTransactionMemory resp.LimitError = "OOM the transaction needs more memory than a node has free " +
		"(see memory_capacity in INFO; raise GOMEMLIMIT or the nodes' memory)"
)

// runTransaction runs the EXEC p, which is at index i in the batch.
func (a *applier) runTransaction(i int, p *entry.Proposal, w *resp.Writer) {
	if a.guard.enabled && a.guard.refuses(&a.finder, p.Commands, p.Watches, w) {
		return
	}
	logged := slices.ContainsFunc(p.Commands, isLogged)
	if a.budget.enabled() && logged {
		fits, err := a.admit(p, 0, len(p.Commands))
		if !fits {
			a.budget.cut = entry.Cut{Set: true, Proposal: i}
			return
		}
		if err != nil {
			w.Error(resp.ExecAbort(err))
			return
		}
	}
	if !watchesUnchanged(a.m.keys, a.system.Shards(), p.Watches, a.now) {
		w.NullArray()
		return
	}
	if !a.checkAttempts(p, w) {
		return
	}
	a.m.changes.beginGroup()
	if a.version() >= feature.AtomicLimits {
		a.runAllOrNothing(i, p, logged, w)
	} else {
		a.runWithoutRollback(i, p, w)
	}
	a.m.changes.endGroup()
	a.trimSessions()
	a.serveWaiters()
}

// runAllOrNothing runs a transaction's commands as one unit.
func (a *applier) runAllOrNothing(i int, p *entry.Proposal, logged bool, w *resp.Writer) {
	mark := w.Mark()
	w.Array(len(p.Commands))
	a.beginUnit()
	a.unit.readOnly, a.unit.queued = !logged, p.Commands
	for j := 0; j < len(p.Commands) && !a.unit.aborted(); j++ {
		a.runQueued(i, p, j, w)
	}
	if err := a.endUnit(); err != nil {
		if errors.Is(err, resp.ErrOOM) || errors.Is(err, resp.ErrGrowth) && a.budget.ceiling.followsCapacity() { // their texts blame maxmemory
			err = errTransactionMemory
		}
		a.untrimmed = a.untrimmed[:0]
		writeError(w, mark, resp.ExecAbort(err))
		return
	}
	if p.Between != nil {
		for j := range len(p.Commands) + 1 {
			a.unit.publish(j)
			p.Between(j)
		}
	}
	a.unit.publish(len(p.Commands))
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
	if !a.guard.enabled || !a.guard.refusesRead(&a.finder, p.Commands[j:j+1], w) {
		a.runAdmitted(i, p, j, w)
	}
}

// transactionSteps tracks the steps used by a transaction. Transactions need their own limit
// because they cannot be split across entries.
type transactionSteps struct {
	start    int64 // budget.steps when the transaction began
	previous int64 // budget.steps when its previous command began
	largest  int64 // the steps of its most expensive command
}

// checkTransaction returns an error if the transaction may not run another command. Nothing checks after
// the last command, because a rollback would then save neither time nor memory.
func (a *applier) checkTransaction() error {
	b := &a.budget
	a.chargeGrowth()
	// The most expensive command does not count, so that the commands after one long script or
	// SUNIONSTORE still run.
	b.spent.largest = max(b.spent.largest, b.steps-b.spent.previous)
	b.spent.previous = b.steps
	switch steps := b.steps - b.spent.start - b.spent.largest; {
	case !a.unit.open && steps > a.system.ScriptSteps():
		return resp.ErrTransactionSteps
	case a.unit.open && a.unit.certain:
	case a.unit.open && a.system.ExceedsTransactionSteps(steps):
		return errTransactionSteps
	case a.countsMemory() && a.chargeUndoLog(b.bytes) < 0 && !a.dropUndoLog():
		return errTransactionMemory
	}
	return nil
}

// watchesUnchanged reports whether every watched key still has the version it had at WATCH.
func watchesUnchanged(keys *keyspace.Space, shards *shard.State, watches []entry.Watch, now int64) bool {
	for i := range watches {
		w := &watches[i]
		if shards != nil && w.Version == AnyVersion {
			continue
		}
		if !isDB(w.DB) || watchVersion(keys, shards, w, now) != w.Version {
			return false
		}
	}
	return true
}
