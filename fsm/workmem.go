package fsm

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// SetHeap bounds the working memory of reads by h. It must be called before m is used.
func (m *Machine) SetHeap(h workmem.Heap) { m.heap, m.memory.Heap = h, h }

// ReplySize roughly estimates how many bytes a command adds to the replies of a transaction's reads: for
// a read its own reply, and for a write the values that it may move to another key.
func (m *Machine) ReplySize(db int, args [][]byte) int64 {
	c, err := m.status.find(args)
	if c, args, err = stripPrefixes(c, args, err); err != nil || !isDB(db) {
		return 0
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.status.current.now
	v := m.keys.View(db, keyspace.Instant{Logged: now, Now: now})
	v.ClusterVersion = m.status.current.system.Effective()
	return c.ReplySize(v, args)
}

// checkMemory ends the metering of a handler, and replaces its result if it was refused memory.
func (c *command) checkMemory(v *keyspace.View, w *resp.Writer, err error) error {
	switch {
	case v.Memory.Finish() && !w.Refused():
		return err
	case c.Flags&spec.DenyOOM != 0:
		return errNoCapacity
	}
	return resp.ErrWorkingMemory
}

const errNoCapacity = resp.LimitError(resp.ErrOOM)

// beginMetering prepares the Machine's Meter for cmd.
func (a *applier) beginMetering(cmd *entry.Command, w *resp.Writer) {
	m := &a.m.memory
	if w.SetGuard(m); cmd.Read {
		// Other replicas could not follow if this node aborted the transaction. The server logs the
		// reads of a transaction that may be too large.
		m.Limit, m.Required = nil, a.unit.open && !a.unit.readOnly
	}
}

// endMetering undoes beginMetering. err is the command's result, which it may replace.
func (a *applier) endMetering(w *resp.Writer, err error) error {
	m := &a.m.memory
	if m.Finish(); !a.unit.open {
		m.ResetReplies()
	}
	m.Limit = a
	if w.SetGuard(nil); w.Refused() {
		return resp.ErrWorkingMemory
	}
	return err
}

// limitsMemory reports whether logged commands have a limit on their working memory. An import must
// accept whatever its source has run.
func (a *applier) limitsMemory() bool {
	return a.batch.Version >= feature.WorkingMemory && a.budget.Capacity != 0 && a.budget.MaxMemory != 0 && a.activeImport == nil
}

// WorkingMemory implements workmem.Limit.
func (a *applier) WorkingMemory() int64 {
	if !a.limitsMemory() {
		return math.MaxInt64
	}
	b, size := &a.budget, a.m.keys.Bytes()
	if a.unit.open {
		return b.ceiling.capacity - size
	}
	return capacityAt(size, b.Capacity, a.batch.Version) - size // a blocking command has no ceiling
}

// runRead runs a read in an entry. If the read is logged, every replica builds the reply, so that all
// agree on whether it fits.
func (a *applier) runRead(c *command, t *keyspace.Txn, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Caller != nil && cmd.Caller.Abort {
		return errAbortedBefore
	}
	if cmd.Read || !a.limitsMemory() {
		return c.read(&t.View, cmd.Args, w)
	}
	access := t.Access
	defer func() { t.Access = access }()
	t.Access, t.Steps = nil, 0 // access statistics are node-local

	var reply resp.Writer
	reply.Record(int(min(max(a.WorkingMemory(), workmem.Ordinary)/workmem.ReplyCopies, math.MaxInt32)), false)
	reply.SetGuard(t.Memory)
	err := c.read(&t.View, cmd.Args, &reply)
	a.budget.steps += int64(t.Steps + reply.Mark()/bytesPerStep)
	t.Steps = 0
	switch {
	case errors.Is(err, resp.Error(resp.ErrReplyTooLong)): // a limit here, because every replica has seen it
		err = resp.ErrReplyTooLong
	case err != nil:
	case reply.TooLong() || !t.Memory.ReserveReply(reply.Mark()):
		err = resp.ErrWorkingMemory
	default:
		w.AppendRecording(reply.Bytes())
	}
	return c.checkMemory(&t.View, w, err)
}
