package pipeline

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/spec"
)

// separateLongReads flushes the batch if adding next would put a long read and a write in one log
// entry. The read would run inside Apply, where it stops all other writers. write reports whether
// next is logged.
func (b *Batch) separateLongReads(next item, write bool) {
	if write && slices.ContainsFunc(b.items, b.isLongRead) || !write && b.isLongRead(next) {
		b.Flush()
	}
}

// isLongRead reports whether an item without writes is likely to take milliseconds.
func (b *Batch) isLongRead(it item) bool {
	var p api.Content
	add := func(db int, decl *spec.Command, args [][]byte) {
		const maxFastArgs = 1024
		if decl.Flags&spec.Fast == 0 || len(args) > maxFastArgs {
			p.Commands = append(p.Commands, api.Command{Args: args, HasOwnDB: true, OwnDB: int32(db)})
		}
	}
	if it.decl != nil {
		add(it.db, it.decl, it.args)
	} else if it.txn != nil {
		for _, q := range it.txn.dataCommands {
			add(q.DB, q.Decl, q.Args)
		}
	}
	return len(p.Commands) > 0 && b.cfg.Machine.IsLongRead(&p)
}

// flushIfOvertaken invalidates the client's cache if writes were applied while a script of p ran as
// a read. A script's keys are tracked only once it has read them, which is too late for such writes.
func (t *Tracker) flushIfOvertaken(p *api.Content) {
	if slices.ContainsFunc(p.Commands, func(c api.Command) bool { return c.Overtaken }) {
		t.table.Flush(t.client)
	}
}
