package pipeline

import (
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/router"
)

// In a sharded cluster, the items of a batch keep their order only within a slot. This file ends the batch before an item
// that depends on the other slots' items.

// maxBatchSplits is the charge above which the next command that may be split starts a new batch, so that a long
// pipeline does not use up the budget for large commands.
const maxBatchSplits = 256 << 10

// ordering summarizes the items of a batch for separate.
type ordering struct {
	splitCharge int64
	spansGroup  bool // the last item may concern any slot
	sendsScript bool // some item has a script's source, which its group will cache
}

// separate runs the batch unless it, which is about to be added, may share it.
func (b *Batch) separate(it *item) {
	spans, charge := it.spansGroup(), int64(0)
	if it.decl != nil && it.decl.Reach == spec.ManySlots && b.Route.SplitsCrossSlot() {
		charge = router.SplitCharge(it.decl, it.args)
	}
	if spans || b.order.spansGroup || b.order.splitCharge+charge > maxBatchSplits {
		b.Flush()
	}
	b.order.spansGroup, b.order.splitCharge = spans, b.order.splitCharge+charge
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
