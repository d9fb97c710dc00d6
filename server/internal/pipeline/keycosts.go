package pipeline

import "github.com/raftkv/raftkv/resp"

// chargeProposal records the commands of a proposal for HOTKEYS. it must be the proposal's last
// item. A forwarded command is recorded only on its client's node.
func (b *Batch) chargeProposal(items []item, it *item, reply []byte) {
	run := b.cfg.KeyCosts.Active()
	if run == nil || b.Identity.Trusted() {
		return
	}
	nextLen := func() (n int) {
		if len(reply) > 0 {
			n = resp.Len(reply)
			reply = reply[n:]
		}
		return n
	}
	if it.txn == nil {
		forProposal(items, it.proposal, func(it *item) { run.Record(it.decl, it.args, it.runTime(0), nextLen()) })
	} else if n, elements, ok := resp.ArrayHeader(reply); ok && n == it.txn.dataCount {
		reply = elements
		for k, q := range it.txn.dataCommands {
			run.Record(q.Decl, q.Args, it.runTime(k), nextLen())
		}
	}
}

// chargeRead is like chargeProposal, for a read that ran on its own.
func (b *Batch) chargeRead(it *item, reply []byte) {
	if run := b.cfg.KeyCosts.Active(); run != nil && !b.Identity.Trusted() {
		run.Record(it.decl, it.args, it.runTime(0), len(reply))
	}
}
