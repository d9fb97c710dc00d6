package pipeline

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/catalog"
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

// separateLargeReplies flushes the batch before next is added, if together they would get large replies from the log.
// Such replies stay in memory until the batch ends, whereas a batch without writes sends each reply at once. write is
// set if next needs a log entry.
func (b *Batch) separateLargeReplies(next *item, write bool) {
	if !write && !b.writes {
		return
	}
	for i := 0; i < len(b.items) && !b.writes; i++ {
		b.replyBytes += b.replySize(&b.items[i])
	}
	size := b.replySize(next)
	if total := b.replyBytes + size; total > conn.FlushSize && total > b.largeReply() {
		b.Flush()
	}
	if write || b.writes {
		b.replyBytes += size
	}
}

// replySize estimates the stored data that an item returns.
func (b *Batch) replySize(it *item) (size int64) {
	add := func(db int, decl *spec.Command, args [][]byte) {
		if decl.Kind == spec.Read || decl.ReturnsValue {
			size += b.cfg.Machine.ReplySize(db, args)
		} else if returnsMember(decl) {
			key, _ := spec.FirstKey(decl, args)
			size += b.cfg.Machine.MemberSize(db, key, args)
		}
	}
	if it.decl != nil {
		add(it.db, it.decl, it.args)
	} else if it.txn != nil {
		for _, q := range it.txn.dataCommands {
			add(q.DB, q.Decl, q.Args)
		}
	}
	return size
}

// returnsMember reports whether a command is a write that may return a member of a collection.
func returnsMember(decl *spec.Command) bool {
	return decl.Kind == spec.Write && decl.Group != spec.String && len(decl.Keys) > 0 && decl.Keys[0].Flags&spec.Access != 0 &&
		!catalog.RunsScript(decl)
}

// hasShortReply reports whether a call is a write that is certain to return no stored data, such as INCR or a plain SET.
func hasShortReply(decl *spec.Command, args [][]byte) bool {
	const adds = spec.Fast | spec.DenyOOM
	return decl.Kind == spec.Write && decl.Prefix == nil && !decl.ReturnsValue && !returnsMember(decl) &&
		(decl.Flags&adds == adds || decl.Overwrites != nil && decl.Overwrites(args))
}

// reserveReplies waits for the memory of the replies from the log, because Apply can neither wait nor refuse a write. The
// caller calls release when the replies have arrived. release is nil if the client was killed.
func (b *Batch) reserveReplies() (release func()) {
	n, held := workmem.ReplyCopies*int(min(b.replyBytes, b.largeReply())), b.Held.Bytes()
	turn := b.cfg.Buffers.AwaitReceive(b.Session.Context(), n)
	if turn == nil && b.Session.Context().Err() != nil {
		return nil
	}
	b.Held.Set(held + n)
	return func() {
		b.Held.Set(held)
		turn.End()
	}
}
