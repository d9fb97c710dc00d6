package pipeline

import (
	"slices"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/router"
)

// In a sharded cluster, the items of a batch keep their order only within a slot. This file ends the batch before an item
// that depends on the other slots' items.

// maxBatchSplits limits the total router.SplitCharge of a batch, in bytes. A command that would exceed it starts a new
// batch, so that a long pipeline does not use up the memory budget for large commands.
const maxBatchSplits = 256 << 10

// ordering summarizes the items of a batch for separate.
type ordering struct {
	splitCharge int64
	// The data commands of items[:checked] that need a log entry are all in slot.
	checked, slot int
	spansGroup    bool // the last item may concern any slot
	sendsScript   bool // some item has a script's source, which its group will cache
}

// separate flushes the batch if the item that is about to be added must not share a batch with the earlier items.
func (b *Batch) separate(it *item) {
	spans, charge := it.spansGroup(), int64(0)
	if it.decl != nil && it.decl.Reach == spec.ManySlots && b.Route.SplitsCrossSlot() {
		charge = router.SplitCharge(it.decl, it.args)
	}
	if spans || b.order.spansGroup || b.order.splitCharge+charge > maxBatchSplits {
		b.Flush()
	} else if b.writes && b.mayOvertake(it) {
		b.Flush()
		b.inspectScripts(it)
	}
	b.order.spansGroup, b.order.splitCharge = spans, b.order.splitCharge+charge
}

// mayOvertake reports whether the item may publish a message before an earlier write of the batch to another slot has
// been applied. That must not happen, because a subscriber expects to see the publisher's earlier writes. It is always
// false for a cluster client, which orders its commands across slots itself.
func (b *Batch) mayOvertake(it *item) bool {
	if !b.mayPublish(it) {
		return false
	}
	o, slot := &b.order, it.command().Slot
	if o.slot != slot {
		o.checked, o.slot = 0, slot
	}
	for ; o.checked < len(b.items); o.checked++ {
		if earlier := &b.items[o.checked]; earlier.logged() {
			if c := earlier.command(); c.Slot != slot || c.CrossSlot != nil {
				return true
			}
		}
	}
	return false
}

func (b *Batch) mayPublish(it *item) bool {
	if it.txn == nil {
		return it.decl.Runs != spec.NoScriptRef && b.Route.RoutesKeys() && b.scriptMayPublish(it.decl, it.args)
	}
	return b.Route.RoutesKeys() && slices.ContainsFunc(it.txn.Queue, func(q Queued) bool {
		return q.Inline != nil || q.Decl.Runs != spec.NoScriptRef && b.scriptMayPublish(q.Decl, q.Args)
	})
}

// AwaitScripts runs the batch if it may add a script to the cache of any group.
func (b *Batch) AwaitScripts() {
	if b.order.sendsScript {
		b.Flush()
	}
}

// spansGroup reports whether the item may concern any of the group's slots, as FLUSHALL and DBSIZE do.
func (it *item) spansGroup() bool {
	if it.txn != nil {
		return it.txn.spansGroup()
	}
	return !it.decl.HasOneKey() && !hasKey(it.decl, it.args)
}

func (t *Transaction) spansGroup() bool {
	for _, q := range t.dataCommands {
		if !q.Decl.HasOneKey() && !hasKey(q.Decl, q.Args) {
			return true
		}
	}
	return t.dataCount == 0
}

func hasKey(decl *spec.Command, args [][]byte) bool {
	_, keyed := spec.FirstKey(decl, args)
	return keyed
}
