package pipeline

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// Add admits a data command and appends it to the batch. If silent is set, its reply is dropped.
// Add returns an error, and writes no reply, if the command does not fit under maxmemory.
func (b *Batch) Add(args [][]byte, decl *spec.Command, silent bool) error {
	db := b.db()
	if b.Route.SeparatesSlots() {
		b.separate(&item{args: args, decl: decl})
	}
	// A script sends its messages while it runs, so they would overtake the batch's pending publications.
	if b.publishes && decl.Kind == spec.Write && catalog.RunsScript(decl) {
		b.Flush()
	}
	b.orderUsage(decl, args)
	reserved, err := b.memory.Admit(db, decl, args)
	if err != nil && !b.isDuplicate(db, args, b.Credentials) {
		// This group's memory limit does not apply to a command that another group runs.
		if here, _ := b.Gate.Check(decl, args); here {
			return err
		}
	}
	write, script := decl.Kind == spec.Write, isScriptRead(decl)
	// A read that shares a log entry with writes runs only on this node, so the entry's execution
	// budget cannot limit it. A read-only script therefore shares a batch with writes only if it is logged.
	logs := script && b.writes && b.isQuickScript(decl, args)
	if logs {
		write, script = true, false
	}
	if (write || b.writes) && (b.reads >= maxReadsPerWriteBatch || script || b.scriptReads) {
		b.Flush()
	}
	if write != b.writes && len(b.items) > 0 {
		b.separateLongReads(item{args: args, decl: decl, db: db}, write)
	}
	if decl.ReturnsValue || returnsMember(decl) || write != b.writes && len(b.items) > 0 {
		b.separateLargeReplies(&item{args: args, decl: decl, db: db}, write)
	}
	if b.Stopped() { // a flush above has stopped the chain, so the command will be dispatched again
		b.memory.Hold(reserved)
		b.memory.Release()
		return nil
	}
	b.scriptReads, b.order.sendsScript = b.scriptReads || script, b.order.sendsScript || decl.Runs == spec.BySource
	if write {
		b.writes = true
	} else {
		b.reads++
	}
	var arrived int64
	if write && usesArrival(decl) {
		arrived = b.arrivalTime()
	}
	b.push(item{args: args, decl: decl, db: db, silent: silent, logs: logs, arrived: arrived}, 1, reserved)
	return nil
}

// AddTransaction is like Add, for an EXEC.
func (b *Batch) AddTransaction(t *Transaction, silent bool) error {
	if b.Route.SeparatesSlots() {
		b.separate(&item{txn: t})
		t.anchorSlot()
	}
	if b.publishes && (t.scripts && t.Writes || t.HasLocal()) { // it may publish; see Add
		b.Flush()
	}
	t.inlined = t.canInline() && !b.Route.ChecksSlots() // another group could not run its Inline commands
	b.adoptNoTouch()
	var reserved int64
	if t.denyOOM {
		var err error
		reserved, err = t.admit(&b.memory)
		if err != nil && !b.allDuplicates(t) && t.runsHere(&b.Gate) {
			return resp.ExecAbort(err)
		}
	}
	if t.Dirty {
		return resp.ErrExecAbort
	}
	scriptReads := t.scripts && !t.Writes || t.Reader != nil // neither may share a log entry; see Add
	if t.Writes && b.scriptReads || scriptReads && b.writes {
		b.Flush()
	}
	if t.Writes != b.writes && len(b.items) > 0 {
		b.separateLongReads(item{txn: t}, t.Writes)
	}
	b.separateLargeReplies(&item{txn: t}, t.Writes)
	b.scriptReads, b.order.sendsScript = b.scriptReads || scriptReads, b.order.sendsScript || t.scripts
	b.writes = b.writes || t.Writes
	t.silent = silent
	var arrived int64
	for _, q := range t.dataCommands {
		if usesArrival(q.Decl) {
			arrived = b.arrivalTime()
			break
		}
	}
	b.push(item{txn: t, db: t.db, silent: silent, arrived: arrived}, t.dataCount, reserved)
	return nil
}

// push appends an item that holds the given number of data commands.
func (b *Batch) push(it item, commands int, reserved int64) {
	if b.dataCount == 0 && !b.publishes {
		b.userTable = b.AuthorizedBy
	}
	b.dataCount += commands
	it.proto, it.tracked, it.proposal = b.Out.Replies.Proto(), b.Tracker.tracksNext(), -1
	if b.ReportsReads {
		it.reports, b.reports = true, true
	}
	if b.workspace == nil {
		b.borrow(it.decl)
	}
	if it.txn != nil {
		b.Held.Set(b.Held.Bytes() + it.txn.Memory())
	}
	b.items = append(b.items, it)
	b.memory.Hold(reserved)
}

// AdmitQueued returns OOM if there is no memory to queue a command in t.
func (b *Batch) AdmitQueued(t *Transaction, args [][]byte) error {
	if !b.memory.OutOfMemory() || b.Route.RoutesKeys() { // the slot's group decides at EXEC
		return nil
	}
	if b.Flush(); b.memory.OutOfMemory() && !b.isDuplicate(t.NextDB, args, nil) {
		return resp.ErrOOM
	}
	return nil
}

// isDuplicate reports whether a command is a retry of one that was already applied, and so will
// only get its cached reply. Rejecting it for lack of memory would make the client believe that it
// had no effect.
func (b *Batch) isDuplicate(db int, args [][]byte, credentials []byte) bool {
	user := b.Identity.Account().Name
	if b.Identity.Trusted() {
		name, _ := decodeCredentials(credentials)
		user = string(name)
	}
	return b.cfg.Machine.IsDuplicate(user, db, args)
}

// allDuplicates reports whether every DenyOOM command of t is a duplicate.
func (b *Batch) allDuplicates(t *Transaction) bool {
	for _, q := range t.dataCommands {
		if q.Decl.Flags&spec.DenyOOM != 0 && !b.isDuplicate(q.DB, q.Args, q.credentials) {
			return false
		}
	}
	return true
}

func (b *Batch) db() int { return int(b.Info.DB.Load()) }

// ReplyWriter returns the buffer for the reply to a session command: the client's output, unless
// earlier commands are still in the batch. Call AddReply after writing to it.
func (b *Batch) ReplyWriter() *resp.Writer {
	if len(b.items) == 0 {
		b.Out.BeginReplies()
		return b.Out.Replies
	}
	b.bufferedPool.Borrow(b.buffered)
	return b.buffered
}

// AddReply queues a session command's reply, the bytes of w from offset mark, behind the commands
// in the batch.
func (b *Batch) AddReply(w *resp.Writer, mark int) {
	b.cfg.Buffers.EndRead(b.query, b.Out)
	if b.query = nil; w == b.buffered && w.Mark() > mark {
		if b.workspace == nil { // the command flushed the batch
			b.borrow(nil)
		}
		b.items = append(b.items, item{from: mark, to: w.Mark(), proposal: -1})
	}
}
