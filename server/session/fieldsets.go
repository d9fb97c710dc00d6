package session

import (
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/route"
)

// maxResolvedBytes is how many bytes resolveFieldset may add to commands before the session runs the batch. Each
// command that names a fieldset grows by all its fields, so a short pipeline could otherwise take thousands of times
// the fieldset's size.
const maxResolvedBytes = 1 << 20

// fieldsets is the client's state for HIMPORT. Only the client's own node has it.
type fieldsets struct {
	current fieldset.Table
	// queued is a copy of current that includes the changes queued in the open transaction, or nil if there are none.
	// The transaction's data commands need the copy, because they run before the session commands that change current.
	queued   *fieldset.Table
	resolved int // see maxResolvedBytes
	memory   conn.Gauge
}

func (f *fieldsets) measure() {
	n := f.current.Bytes()
	if f.queued != nil {
		n += f.queued.Bytes()
	}
	f.memory.Set(n)
}

// enqueue applies a command that is queued in a transaction to f.queued. It ignores errors, which the command reports
// when EXEC runs it.
func (f *fieldsets) enqueue(run fieldset.Handler, args [][]byte) {
	if f.queued == nil {
		f.queued = f.current.Clone()
	}
	_ = run(f.queued, args, nil)
	f.measure()
}

func (f *fieldsets) endTransaction() {
	if f.queued != nil {
		f.queued = nil
		f.measure()
	}
}

func (f *fieldsets) clear() {
	f.current, f.queued = fieldset.Table{}, nil
	f.measure()
}

// ChangeFieldsets runs a command on the client's fieldsets.
func (s *Session) ChangeFieldsets(run fieldset.Handler, args [][]byte, w *resp.Writer) error {
	defer s.fieldsets.measure()
	return run(&s.fieldsets.current, args, w)
}

// resolveFieldset replaces the name of a fieldset in a data command's arguments with the fieldset's fields.
func (s *Session) resolveFieldset(c *call) outcome {
	if s.routed != nil || s.Trusted() { // the client's own node has already resolved it
		return proceed
	}
	f, table := &s.fieldsets, &s.fieldsets.current
	if f.queued != nil {
		table = f.queued
	}
	if f.resolved >= maxResolvedBytes {
		f.resolved = 0
		s.batch.Flush()
		return restart
	}
	_, skip := c.decl.Bare()
	at := skip + c.decl.FieldsetAt
	args := table.Resolve(c.args, at)
	if limit := s.shared.Settings.MaxCommand.Load(); wireSize(args) > limit {
		return s.fail(c, route.TooLarge(limit))
	}
	if s.txn == nil { // a transaction has its own limits
		f.resolved += len(args[at])
	}
	c.args, s.args = args, args
	return proceed
}
