// Package unit makes work all-or-nothing. A unit is a script or, from feature.AtomicLimits on, a
// transaction or an import step that contains one. If it exceeds a limit, it is rolled back.
//
// The package drives the keyspace's undo log, counts that log against the capacity, and holds a script's
// messages until the commit. The caller must roll back whatever the undo log does not cover.
package unit

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The reasons that EXECABORT gives for the limits of a transaction itself.
const (
	ErrSteps  resp.LimitError = "ERR the transaction takes more steps than transaction-max-steps allows"
	ErrMemory resp.LimitError = "OOM the transaction needs more memory than a node has free " +
		"(see memory_capacity in INFO; raise GOMEMLIMIT or the nodes' memory)"
)

// defaultCopyLimit is UndoLog.CopyLimit if the entry does not say how much memory is free.
const defaultCopyLimit = 16 << 20

// Unit runs one unit after another. Units do not nest: a script inside a transaction is part of it.
// The zero value has no open unit.
type Unit struct {
	// Cold is nil unless the entry limits the values that writes bring back into memory.
	Cold *dispatch.ColdUses
	// Overdrawn makes Write refuse the writes that normally may add data to a full keyspace; see
	// entry.Limits.Overdrawn.
	Overdrawn bool

	state
	messages []message // outlive the commit, until Publish
}

// state is reset by Begin.
type state struct {
	keys   *keyspace.Space
	budget *budget.EntryUsage

	open     bool
	readOnly bool
	metered  bool  // the unit's own memory counts against capacity
	capacity int64 // of the budget, at Begin
	limit    error // the limit that was exceeded, or nil
	certain  bool  // see dropUndoLog
	spare    int64 // the free memory that the running command has not yet given to the undo log

	// Only a transaction has the following.
	queued  []entry.Command // dropUndoLog trims the final deletions
	running int             // index of the running command
	table   *dispatch.Table
	version uint64
}

// Begin opens a unit that changes keys within the current ceiling of b.
func (u *Unit) Begin(keys *keyspace.Space, b *budget.EntryUsage) {
	keys.Begin()
	u.state = state{keys: keys, budget: b, open: true, capacity: b.Capacity()}
	u.metered = u.capacity != 0 && b.MetersMemory()
	log := keys.UndoLog()
	if log.CopyLimit = defaultCopyLimit; u.metered {
		log.CopyLimit = int((u.capacity - keys.Bytes()) / 4)
	}
}

// Queue declares that the open unit is a transaction of the given commands.
func (u *Unit) Queue(cmds []entry.Command, table *dispatch.Table, version uint64) {
	u.queued, u.table, u.version = cmds, table, version
	u.readOnly = !slices.ContainsFunc(cmds, dispatch.IsLogged)
}

// Advance announces that the transaction's command at index i runs next.
func (u *Unit) Advance(i int) { u.running = i }

// Open reports whether a unit is running.
func (u *Unit) Open() bool { return u.open }

// ReadOnly reports whether the latest unit is a transaction without logged commands, which this node may
// abort on its own.
func (u *Unit) ReadOnly() bool { return u.readOnly }

// Fail records an exceeded limit. It has no effect outside a unit.
func (u *Unit) Fail(limit error) { u.limit = limit }

// Aborted reports whether a unit is open and must stop.
func (u *Unit) Aborted() bool { return u.open && u.limit != nil && !u.certain }

// End commits the unit, or rolls the keyspace back and returns the limit that the unit exceeded. After a
// commit, the caller must call Publish.
func (u *Unit) End() error {
	aborted := u.Aborted()
	u.open, u.metered = false, false
	u.budget.SetCapacity(u.capacity)
	if !aborted {
		u.keys.Commit()
		return nil
	}
	u.keys.Undo()
	u.messages = nil
	return u.limit
}

// Metered reports whether a unit is open and its own memory counts against a capacity.
func (u *Unit) Metered() bool { return u.metered }

// ChargeUndoLog lowers the budget's capacity by the memory of the undo log, and returns what is left
// above the keyspace. Metered must be true.
func (u *Unit) ChargeUndoLog() (free int64) {
	capacity := u.capacity - int64(u.keys.UndoLog().Size())
	u.budget.SetCapacity(max(capacity, 1))
	return capacity - u.keys.Bytes()
}

// CheckTransaction returns an error if a transaction that has taken the given steps may not run another
// command. Nothing checks after the last command, because a rollback would then save neither time nor
// memory.
func (u *Unit) CheckTransaction(steps int64, s *system.State) error {
	switch {
	case !u.open && steps > s.ScriptSteps(): // below feature.AtomicLimits, a transaction is not a unit
		return resp.ErrTransactionSteps
	case !u.open, u.certain:
	case s.ExceedsTransactionSteps(steps):
		return ErrSteps
	case u.metered && u.ChargeUndoLog() < 0 && !u.dropUndoLog():
		return ErrMemory
	}
	return nil
}

// message is a PUBLISH or SPUBLISH from a script.
type message struct {
	observer         entry.Observer
	command          int // index of the script in its transaction
	shard            bool
	channel, payload []byte
}

// Hold copies a script's message, which Publish later passes to o.
func (u *Unit) Hold(o entry.Observer, shard bool, channel, payload []byte) {
	u.messages = append(u.messages, message{o, u.running, shard, bytes.Clone(channel), bigcopy.Append([]byte{}, payload)})
}

// Publish sends the messages of the transaction's commands before the given index.
func (u *Unit) Publish(before int) {
	for ; len(u.messages) > 0 && u.messages[0].command < before; u.messages = u.messages[1:] {
		m := &u.messages[0]
		m.observer.Published(m.shard, m.channel, m.payload)
	}
}
