package pipeline

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// logLargeReads turns the reads of a transaction with writes into logged commands if their replies may
// not fit into memory. Only a logged command can abort the transaction on every replica, and failing the
// read alone would lose what the transaction then deletes.
func (b *Batch) logLargeReads(t *Transaction, cmds []api.Command) {
	if !t.Writes || !b.hasLargeReads(t) || b.cfg.Machine.Version() < feature.WorkingMemory {
		return
	}
	for k, q := range t.dataCommands {
		nodeLocal := q.Decl.Container == "OBJECT" || q.Decl.Flags&spec.NoScript != 0
		if q.Decl.Kind == spec.Read && !nodeLocal {
			cmds[k].Read = false
		}
	}
}

// hasLargeReads reports whether t's reads may need a considerable part of the free memory.
func (b *Batch) hasLargeReads(t *Transaction) bool {
	reads, words, fast := int64(0), int64(0), true
	for _, q := range t.dataCommands {
		if q.Decl.Kind == spec.Read {
			reads, words, fast = reads+1, words+int64(len(q.Args)-1), fast && q.Decl.Flags&spec.Fast != 0
		}
	}
	if reads == 0 {
		return false
	}
	m, left := b.cfg.Machine, b.largeReply()
	if fast && words*(m.Bytes()+int64(t.Size)) < left { // each argument selects at most one value
		return false
	}
	left = min(left, resp.MaxBulk/16) // some replies have a fixed limit
	for _, q := range t.dataCommands {
		if q.Decl.Kind == spec.Read {
			left -= m.ReplySize(q.DB, q.Args)
		} else if q.Decl.Flags&spec.Fast == 0 || q.Decl.Group == spec.Generic {
			left -= reads * m.ReplySize(q.DB, q.Args)
		}
		if left < 0 {
			return true
		}
	}
	return false
}

// largeReply returns the size from which replies need a considerable part of the free memory.
func (b *Batch) largeReply() int64 {
	const roomDivisor, minLarge = 16, 256 << 10 // the estimates are rough, and replies are copied
	return max(b.cfg.Admission.Evictor.Room()/roomDivisor, minLarge)
}

// separateLargeReplies runs the batch before a write that returns a string, if the strings that the batch
// returns are large. The replies of a batch with writes stay in memory until its end.
func (b *Batch) separateLargeReplies(db int, decl *spec.Command, args [][]byte) {
	switch {
	case len(b.items) == 0:
		b.replyBytes = 0
	case decl.ReturnsValue:
		if b.replyBytes += b.cfg.Machine.ReplySize(db, args); b.replyBytes > b.largeReply() {
			b.Flush()
			b.replyBytes = 0
		}
	}
}
