// Package budget enforces the entry.Limits of a log entry: how much work its commands may do, and how
// far they may grow the keyspace. It decides, but neither runs commands nor removes keys.
//
// Every replica must stop at the same command. Only logged commands count, therefore, and nothing may
// depend on whether this node writes replies.
package budget

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// BytesPerStep is how many bytes of keyspace growth count as one step of work.
const BytesPerStep = 16

// EntryUsage counts the steps and the keyspace growth of one entry. Without limits, it only counts steps.
type EntryUsage struct {
	limits  entry.Limits
	version uint16 // of the entry's encoding
	keys    *keyspace.Space
	now     int64

	steps         int64 // spent so far
	startBytes    int64 // keyspace size before the first command
	bytes         int64 // keyspace size at the last measurement
	hadCandidates bool  // the entry came with keys to evict
	mustEvict     bool  // see PaceDefinitions

	// The remaining fields describe the running command or transaction.
	full    bool
	ceiling ceiling
	spent   transactionSteps
}

// transactionSteps tracks the steps of a transaction, which needs its own limit because it cannot be
// split across entries.
type transactionSteps struct {
	start    int64 // EntryUsage.steps when the transaction began
	previous int64 // EntryUsage.steps when its previous command began
	largest  int64 // the steps of its most expensive command
}

// New returns the EntryUsage of a batch that is about to change keys at log time now. hasCandidates is
// true if the batch lists keys to evict.
func New(batch *entry.Batch, keys *keyspace.Space, now int64, hasCandidates bool) EntryUsage {
	b := EntryUsage{version: batch.Version, keys: keys, now: now}
	if batch.Version >= feature.Budgets && batch.Budget.Steps != 0 {
		b.limits, b.hadCandidates = batch.Budget, hasCandidates
		if batch.Version < feature.ColdValues { // only the proposer's batch has it
			b.limits.Cold = 0
		}
		b.startBytes = keys.Bytes()
		b.bytes = b.startBytes
	}
	return b
}

// SetKeys follows a replacement of the keyspace in the middle of the entry.
func (b *EntryUsage) SetKeys(keys *keyspace.Space) { b.keys = keys }

// Enabled reports whether the entry has limits.
func (b *EntryUsage) Enabled() bool { return b.limits.Steps != 0 }

// MaxMemory returns the entry's maxmemory, or 0 for none.
func (b *EntryUsage) MaxMemory() int64 { return b.limits.MaxMemory }

// Spend charges the entry for work.
func (b *EntryUsage) Spend(steps int) { b.steps += int64(steps) }

// Steps returns the work charged so far.
func (b *EntryUsage) Steps() int64 { return b.steps }

// chargeGrowth charges the entry for the growth of the keyspace since the last measurement.
func (b *EntryUsage) chargeGrowth() {
	now := b.keys.Bytes()
	b.steps += max(now-b.bytes, 0) / BytesPerStep
	b.bytes = now
}

// Begin starts the accounts of a command or transaction. It returns false if the steps are spent and
// the work is deferrable to a later entry. Otherwise Admit must follow.
func (b *EntryUsage) Begin(deferrable bool) bool {
	b.chargeGrowth()
	if (b.steps >= b.limits.Steps || b.mustEvict || b.mustSpill()) && deferrable {
		return false
	}
	b.spent = transactionSteps{start: b.steps, previous: b.steps}
	return true
}

// mustSpill reports whether the entry has taken half of the free memory in a cluster with data tiering. Values move to
// disk between entries, so the entry's remaining commands should be deferred to a later entry instead of getting OOM.
func (b *EntryUsage) mustSpill() bool {
	const minGrowth = 1 << 20
	grown := b.bytes - b.startBytes
	return grown >= minGrowth && b.limits.Capacity != 0 && 2*grown > b.limits.Capacity-b.startBytes &&
		b.version >= feature.ReservedMemory && b.keys.ChargesForCold()
}

// Need classifies commands by what happens to them when the keyspace is full.
type Need uint8

// The needs, in ascending order.
const (
	NeedsNothing  Need = iota
	MayNeedMemory      // a script: it runs, but its DenyOOM commands fail
	NeedsMemory
)

// NeedOf returns the need of a command that has no prefix.
func NeedOf(c *dispatch.Command) Need {
	switch {
	case c.Flags&spec.DenyOOM != 0:
		return NeedsMemory
	case c.Script != nil && c.HasKeys():
		return MayNeedMemory
	}
	return NeedsNothing
}

// A Reclaimer shrinks the keyspace toward a size. Each method reports whether it has left hidden keys
// for a later entry to delete.
type Reclaimer interface {
	// EvictTo deletes hidden keys, and then the entry's eviction candidates.
	EvictTo(size int64) (unfinished bool)
	// DropArriving aborts an incoming slot move and deletes its keys.
	DropArriving(size int64) (unfinished bool)
}

// AboveThreshold reports whether commands that need memory must evict first.
func (b *EntryUsage) AboveThreshold() bool {
	return b.limits.MaxMemory != 0 && b.bytes > b.limits.Threshold
}

// Admit evicts keys for the work that has just begun, as Redis does, and sets its ceiling. need matters
// only if AboveThreshold is true. If fits is false, the work is deferred to a later entry. If err is set,
// it is rejected.
func (b *EntryUsage) Admit(need Need, deferrable bool, r Reclaimer) (fits bool, err error) {
	if b.limits.MaxMemory == 0 {
		return true, nil
	}
	threshold, reclaiming := b.limits.Threshold, false
	if need != NeedsNothing {
		grown := b.bytes > b.startBytes || b.limits.Overlaps
		reclaiming = r.EvictTo(threshold)
		b.bytes = b.keys.Bytes()
		// The leader chose the eviction candidates before this entry ran, so a later entry may
		// bring more. It is certain that no key can be evicted only if the leader found none and
		// the keyspace has not grown since, in this entry or in one that it overlaps.
		if !reclaiming && b.bytes > threshold && b.limits.Evicts && (b.hadCandidates || grown) && deferrable {
			return false, nil
		}
		reclaiming = reclaiming || r.DropArriving(threshold)
		b.bytes = b.keys.Bytes()
	}
	b.full, b.ceiling = !reclaiming && b.bytes > threshold, b.newCeiling()
	switch {
	case reclaiming: // the memory will be free soon, so work that cannot wait runs now
		return !deferrable, nil
	case b.full && need == NeedsMemory:
		return true, resp.ErrOOM
	}
	return true, nil
}

// Full reports whether the running work began above maxmemory, with nothing left to evict.
func (b *EntryUsage) Full() bool { return b.full }

// Evict shrinks the keyspace to maxmemory, which must be set.
func (b *EntryUsage) Evict(r Reclaimer) {
	b.chargeGrowth()
	r.EvictTo(b.limits.MaxMemory)
	b.bytes = b.keys.Bytes()
}

// Exempt raises the memory limits by the bytes that a slot move has stored after the leader set them.
func (b *EntryUsage) Exempt(bytes int64) {
	if l := &b.limits; l.MaxMemory > 0 && bytes > 0 {
		l.MaxMemory = max(l.MaxMemory, l.MaxMemory+bytes) // unless it overflows
		l.Threshold = max(l.Threshold, l.Threshold+bytes)
	}
}

// ShortOfMemory reports whether the keyspace exceeds maxmemory, or leaves less than a quarter of the
// capacity in memory to large commands.
func (b *EntryUsage) ShortOfMemory() bool {
	l, size := &b.limits, b.keys.Bytes()
	return l.MaxMemory > 0 && size > l.Threshold || l.Capacity > 0 && size-l.Cold > (l.Capacity-l.Cold)/4*3
}

// TransactionSteps returns the steps that the running transaction has taken. Call it before each of its
// commands. The most expensive command does not count, so that the commands after one long script or
// SUNIONSTORE still run.
func (b *EntryUsage) TransactionSteps() int64 {
	b.chargeGrowth()
	b.spent.largest = max(b.spent.largest, b.steps-b.spent.previous)
	b.spent.previous = b.steps
	return b.steps - b.spent.start - b.spent.largest
}
