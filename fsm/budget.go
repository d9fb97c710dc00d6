package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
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

	// The remaining fields describe the running command or transaction.
	full    bool // the keyspace exceeds maxmemory, and nothing can be evicted
	ceiling ceiling
	spent   transactionSteps
}

// transactionSteps tracks the steps used by a transaction. Transactions need their own limit
// because they cannot be split across entries.
type transactionSteps struct {
	start    int64 // budget.steps when the transaction began
	previous int64 // budget.steps when its previous command began
	largest  int64 // the steps of its most expensive command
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

// chargedWrite runs a write command and charges its work.
func (a *applier) chargedWrite(c *command, t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	t.Steps = 0
	err := c.write(t, args, w)
	a.budget.steps += int64(t.Steps)
	if err == nil {
		noteWrite(a, c, t, args)
		if a.guard.enabled && c.IsFlush() {
			shardApplier{a}.abortMove()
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
		a.evictTo(b.Threshold)
		// The leader chose the eviction candidates before this entry ran, so a later entry may
		// bring more. It is certain that no key can be evicted only if the leader found none and
		// the keyspace has not grown since.
		if b.bytes > b.Threshold && b.Evicts && (b.hadCandidates || grown) && deferrable {
			return false, nil
		}
	}
	b.full, b.ceiling = b.bytes > b.Threshold, newCeiling(b, a.batch.Version)
	if b.full && need == needsMemory {
		return true, resp.ErrOOM
	}
	return true, nil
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
		switch c, _ := a.resolve(&p.Commands[j]); {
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
func (a *applier) resolve(cmd *entry.Command) (*command, [][]byte) {
	if cmd.Read {
		return nil, nil
	}
	c, err := a.finder.find(cmd.Args, a.version())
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

// checkLimits returns an error if an admitted command would exceed the transaction's step limit or
// the growth limit.
func (a *applier) checkLimits(db int, cmd *entry.Command) (err error) {
	b := &a.budget
	if a.atomic {
		a.chargeGrowth()
		// The most expensive command does not count, so that the commands after one long script or
		// SUNIONSTORE still run.
		b.spent.largest = max(b.spent.largest, b.steps-b.spent.previous)
		b.spent.previous = b.steps
		if b.steps-b.spent.start-b.spent.largest > a.system.ScriptSteps() {
			err = resp.ErrTransactionSteps
		}
	}
	if err == nil && b.ceiling.growth != 0 && isDB(db) {
		if c, args := a.resolve(cmd); c != nil {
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

// scriptLimits returns the limits of a logged script. A small maxmemory lowers the default memory
// and write limits, because everything a script writes stays in the undo log until it ends.
func (a *applier) scriptLimits() script.Limits {
	l := scriptLimits(a.system)
	if a.budget.MaxMemory == 0 {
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

// These constants give an upper bound on the memory overhead of one argument of a write. In the
// worst case the argument becomes a new key (such a write has at least two arguments), or converts
// a short string to the long representation.
const (
	argumentOverhead = 96
	argumentSlack    = 8 // add 1/8 of the length for unused table capacity
)

// Growth returns an upper bound on how much a write would add to Bytes in the current state,
// ignoring what it frees. A command that copies a value may exceed the bound if other writes
// enlarge its source first.
func (m *Machine) Growth(db int, args [][]byte) int64 {
	n := int64(0)
	for _, a := range args {
		n += argumentOverhead + int64(len(a)) + int64(len(a))/argumentSlack
	}
	c, err := m.status.find(args)
	if err == nil && isImportRun(c) {
		return importGrowth(m, args[6])
	}
	c, args, err = stripPrefixes(c, args, err)
	if err != nil || c.Grows == nil || !isDB(db) {
		return n
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.status.current.now
	v := m.keys.View(db, keyspace.Instant{Logged: now, Now: now})
	v.ClusterVersion = m.status.current.system.Effective()
	return n + c.Grows(v, args)
}

const (
	// minGrowthLimit is the lower bound of MaxGrowth. It keeps a small maxmemory from rejecting
	// commands that any host has the memory for.
	minGrowthLimit = 64 << 20
	// minCheckedCopy is the total size of a command's source keys from which its result is estimated.
	minCheckedCopy = 1 << 20
)

// MaxGrowth returns how many bytes one command, script or transaction may add to the keyspace,
// given a non-zero maxmemory.
func MaxGrowth(maxMemory int64) int64 { return max(maxMemory, minGrowthLimit) }

// ceiling holds the keyspace sizes that the running command, script or transaction must not exceed.
// A zero field means no limit.
type ceiling struct {
	growth   int64 // follows from maxmemory
	capacity int64 // follows from the members' memory; set only together with growth
}

// newCeiling returns the ceiling for work that starts at the budget's current keyspace size.
func newCeiling(b *budget, version uint16) ceiling {
	c := ceiling{growth: b.bytes + MaxGrowth(b.MaxMemory)}
	if b.Capacity != 0 && version >= feature.Capacity {
		c.capacity = max(b.Capacity, b.bytes+minGrowthLimit)
	}
	return c
}

// checkCeiling returns an error if a command would grow a keyspace of the given size past the
// ceiling. It leaves the cost of c.Expands in v.Steps.
func (a *applier) checkCeiling(c *command, v *keyspace.View, args [][]byte, size int64) error {
	limit, added := a.budget.ceiling, int64(0)
	if v.Steps = 0; c.Expands != nil {
		added = c.Expands(v, args)
	}
	switch {
	case c.Flags&spec.DenyOOM == 0:
		return nil
	case size+added > limit.growth:
		return resp.ErrGrowth
	case limit.capacity == 0:
		return nil
	case added == 0 && c.Grows != nil && c.ReadsSourceKey() && !v.Exhausted():
		// A separate view keeps the estimate out of the hit counts, the notifications and a script's steps.
		estimate := a.m.keys.View(v.DB(), keyspace.Instant{Logged: a.now, Now: a.now})
		estimate.ClusterVersion = v.ClusterVersion
		added = copiedBytes(c, estimate, args)
		a.budget.steps += int64(estimate.Steps)
	}
	if size+added > limit.capacity {
		return resp.ErrOOM
	}
	return nil
}

// copiedBytes bounds what a command stores from its source keys. It returns 0 for small sources.
func copiedBytes(c *command, v *keyspace.View, args [][]byte) int64 {
	keys, _ := spec.Keys(nil, &c.Command.Command, args)
	size := 0
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok && key.Flags&spec.RO != 0 {
			size += e.Size()
		}
	}
	if size < minCheckedCopy {
		return 0
	}
	return c.Grows(v, args)
}

// checkScriptGrowth returns a lua.LimitError if a script's command would grow the keyspace past the
// ceiling. The cost of c.Expands is charged to the script, and ends when the script is out of steps.
func (a *applier) checkScriptGrowth(m *lua.Meter, c *command, v *keyspace.View, args [][]byte) error {
	if a.budget.ceiling.growth == 0 || a.activeImport != nil || c.Flags&spec.DenyOOM == 0 {
		return nil
	}
	v.Scripted, v.StepsLeft = true, m.StepsLeft()
	exceeded := a.checkCeiling(c, v, args, a.m.keys.Bytes())
	v.Scripted = false
	if err := m.Step(v.Steps); err != nil || exceeded == nil {
		return err
	}
	if errors.Is(exceeded, resp.ErrOOM) {
		return lua.LimitError("script adds more data than a node has memory for (see memory_capacity in INFO)")
	}
	return lua.LimitError(fmt.Sprintf("script adds more than %d MB (see the setting maxmemory)", MaxGrowth(a.budget.MaxMemory)>>20))
}
