package session

import (
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/route"
)

// maxResolvedBytes is how many bytes of fields a session adds to its commands before it runs the batch. Otherwise a short
// pipeline could grow to thousands of times a fieldset's size.
const maxResolvedBytes = 1 << 20

// fieldsets is the client's state for HIMPORT. Only the client's own node has it.
type fieldsets struct {
	current fieldset.Table
	// queued is current with the changes that the open transaction has queued, or nil if there are none. The transaction's
	// data commands need it, because they run before its session commands.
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

// enqueue predicts the effect of a queued command. The command reports any error when it runs.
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

// resolveFieldset replaces the fieldset that a data command names by its fields.
func (s *Session) resolveFieldset(c *call) outcome {
	if s.routed != nil || s.Trusted() { // the client's node has done so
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
