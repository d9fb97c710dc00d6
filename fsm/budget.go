package fsm

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// bytesPerStep is how many bytes of keyspace growth count as one step of work.
const bytesPerStep = 16

// budget tracks how much of its entry.Budget an entry has spent. Every replica must stop at the
// same command, so only logged commands count, and nothing may depend on whether this node writes
// replies.
type budget struct {
	entry.Budget
	cut entry.Cut

	steps      int64 // spent so far
	startBytes int64 // keyspace size before the first command
	bytes      int64 // keyspace size at the last measurement

	candidates    [][]byte // eviction candidates not yet used, from the entry's EVICT command
	hadCandidates bool
	purged        int // by shardApplier.reclaim

	// The remaining fields describe the running command or transaction.
	full    bool // the keyspace exceeds maxmemory, and nothing can be evicted
	ceiling ceiling
	spent   transactionSteps
}

func (a *applier) initBudget() {
	if a.batch.Version < feature.Budgets || a.batch.Budget.Steps == 0 {
		return
	}
	b := &a.budget
	b.Budget = a.batch.Budget
	b.startBytes = a.m.keys.Bytes()
	b.bytes = b.startBytes
	if ps := a.batch.Proposals; b.MaxMemory > 0 && len(ps) > 0 && IsEviction(&ps[len(ps)-1]) {
		b.candidates = ps[len(ps)-1].Commands[0].Args[1:]
		b.hadCandidates = len(b.candidates) > 1
	}
}

func (b *budget) enabled() bool { return b.Steps != 0 }

// chargeGrowth charges the budget for the growth of the keyspace since the last call.
func (a *applier) chargeGrowth() {
	b, now := &a.budget, a.m.keys.Bytes()
	b.steps += max(now-b.bytes, 0) / bytesPerStep
	b.bytes = now
}

const errAbortedBefore resp.LimitError = "ERR the command reached a limit when it first ran"

// chargedWrite runs a write command and charges its work.
func (a *applier) chargedWrite(c *command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if caller := a.progress.command.Caller; caller != nil && caller.Abort {
		return errAbortedBefore
	}
	t.Steps = 0
	err := a.write(c, t, args, w)
	a.budget.steps += int64(t.Steps)
	if err == nil {
		noteWrite(a, c, t, args)
		if a.guard.enabled && c.IsFlush() {
			shardApplier{a}.afterFlush()
		}
	}
	return err
}

// admit checks the budget for p.Commands[from:to], which is one command or a whole transaction, and
// evicts keys for them as Redis does. If fits is false, the commands are deferred to a later entry.
// If err is set, they are rejected.
func (a *applier) admit(p *entry.Proposal, from, to int) (fits bool, err error) {
	b := &a.budget
	a.chargeGrowth()
	// A proposal that was logged in chunks is deferred as a whole or not at all.
	deferrable := a.ownedBytes == 0 || !slices.ContainsFunc(p.Commands[:from], isLogged)
	if b.steps >= b.Steps && deferrable {
		return false, nil
	}
	b.spent = transactionSteps{start: b.steps, previous: b.steps}
	if b.MaxMemory == 0 {
		return true, nil
	}
	var need memoryNeed
	if b.bytes > b.Threshold {
		need = a.memoryNeed(p, from, to)
	}
	if need != needsNothing {
		grown := b.bytes > b.startBytes
		if reclaiming := a.evictTo(b.Threshold); reclaiming {
			return a.awaitReclaim(deferrable), nil
		}
		// The leader chose the eviction candidates before this entry ran, so a later entry may
		// bring more. It is certain that no key can be evicted only if the leader found none and
		// the keyspace has not grown since.
		if b.bytes > b.Threshold && b.Evicts && (b.hadCandidates || grown) && deferrable {
			return false, nil
		}
		if (shardApplier{a}).dropArriving(b.Threshold) {
			return a.awaitReclaim(deferrable), nil
		}
	}
	b.full, b.ceiling = b.bytes > b.Threshold, newCeiling(b, a.batch.Version)
	if b.full && need == needsMemory {
		return true, resp.ErrOOM
	}
	return true, nil
}

// awaitReclaim reports whether commands run although hidden keys are still being deleted to make room for them.
func (a *applier) awaitReclaim(deferrable bool) (fits bool) {
	a.budget.full, a.budget.ceiling = false, newCeiling(&a.budget, a.batch.Version)
	return !deferrable
}

func isLogged(c entry.Command) bool { return !c.Read }

// memoryNeed classifies commands by what happens to them when the keyspace is full.
type memoryNeed uint8

const (
	needsNothing  memoryNeed = iota
	mayNeedMemory            // a script: it runs, but its DenyOOM commands fail
	needsMemory
)

// memoryNeed returns the greatest need among the logged commands in p.Commands[from:to].
func (a *applier) memoryNeed(p *entry.Proposal, from, to int) (need memoryNeed) {
	for j := from; j < to; j++ {
		switch c, _ := a.resolve(&p.Commands[j], -1); {
		case c == nil:
		case c.Flags&spec.DenyOOM != 0:
			if !a.isDuplicate(p.DBOf(j), &p.Commands[j]) {
				return needsMemory
			}
		case c.Script != nil && c.HasKeys():
			need = mayNeedMemory
		}
	}
	return need
}

// resolve returns a logged command without its prefixes, or nil if it is a read or invalid.
func (a *applier) resolve(cmd *entry.Command, hint int) (*command, [][]byte) {
	if cmd.Read {
		return nil, nil
	}
	c, err := a.m.prefetch.find(&a.finder, hint, cmd.Args, a.version())
	args := cmd.Args
	for err == nil && c.Words > 0 {
		c, args, err = c.unwrap(args, a.version())
	}
	if err != nil {
		return nil, nil
	}
	return c, args
}

// isDuplicate reports whether a deduplicated command was already applied. Such a command only
// returns the stored reply; rejecting it would wrongly tell the client that it never ran.
func (a *applier) isDuplicate(db int, cmd *entry.Command) bool {
	return isDeduplicated(cmd.Args) && a.dedupView(cmd).isDuplicate(db, cmd.Args)
}

// checkLimits returns an error if an admitted command would exceed a limit of its transaction or
// the growth limit. hint is its prefetch slot, or -1.
func (a *applier) checkLimits(db int, cmd *entry.Command, hint int) (err error) {
	b := &a.budget
	if a.atomic {
		err = a.checkTransaction()
	}
	if err == nil && b.ceiling.growth != 0 && isDB(db) {
		if c, args := a.resolve(cmd, hint); c != nil {
			v := &a.txnFor(db).View
			err = a.checkCeiling(c, v, args, b.bytes)
			b.steps += int64(v.Steps)
		}
	}
	if err != nil && a.isDuplicate(db, cmd) {
		return nil
	}
	return err
}

// scriptLimits returns the limits of a script in a log entry. Below feature.WorkingMemory, nothing counts the
// memory of a script and its undo log, so a small maxmemory lowers the default memory and write limits.
func (a *applier) scriptLimits() script.Limits {
	l := scriptLimits(a.system)
	if a.countsMemory() {
		if limit := a.scriptMemory(); limit < l.Memory {
			l.Memory, l.MemoryHint = limit, freeMemoryHint
		}
	}
	if a.budget.MaxMemory == 0 || a.batch.Version >= feature.WorkingMemory {
		return l
	}
	limit := int(MaxGrowth(a.budget.MaxMemory))
	if _, set := a.system.Override(system.ScriptMaxMemory); !set {
		l.Memory = min(l.Memory, limit)
	}
	if _, set := a.system.Override(system.ScriptMaxWritten); !set {
		l.Written = min(l.Written, limit)
	}
	return l
}

const freeMemoryHint = " (no more is free on a node; see memory_capacity in INFO)"

// scriptMemory returns the limit for Lua's own memory that follows from the capacity. The interpreter
// may exceed its limit by a quarter before it notices.
func (a *applier) scriptMemory() int {
	const minMemory = 1 << 20
	return int(min(max(a.chargeUndoLog(a.m.keys.Bytes())/5*4, minMemory), math.MaxInt))
}
