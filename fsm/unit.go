package fsm

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// A unit is work that is rolled back if it exceeds a limit: a script or, from feature.AtomicLimits
// on, a transaction or an import step that contains one. Units do not nest; a script inside a
// transaction is part of it.
type unit struct {
	open     bool
	readOnly bool  // no command is logged, so this node may abort the unit alone
	limit    error // the limit that was exceeded, or nil; meaningless unless open
	messages []message
	queued   []entry.Command // nil unless the unit is a transaction; dropUndoLog trims the final deletions
	spare    int64           // the free memory that the running command has not yet given to the log
	certain  bool            // see dropUndoLog

	// The state at beginUnit that the undo log does not cover.
	changes  backlog.Mark
	flushes  int
	logged   uint64
	capacity int64
}

// message is a PUBLISH from a script. It is held until its unit commits.
type message struct {
	observer         entry.Observer
	command          int // index of the script in its proposal
	shard            bool
	channel, payload []byte
}

// defaultCopyLimit is UndoLog.CopyLimit if the entry does not say how much memory is free.
const defaultCopyLimit = 16 << 20

func (a *applier) beginUnit() {
	a.m.keys.Begin()
	a.m.uncheckedWrites = 0
	u := &a.unit
	u.open, u.readOnly, u.certain, u.limit, u.queued = true, false, false, nil, nil
	u.changes, u.flushes, u.logged, u.capacity = a.m.changes.mark(), len(a.progress.flushes), a.logged, a.budget.ceiling.capacity
	log := a.m.keys.UndoLog()
	if log.CopyLimit = defaultCopyLimit; a.countsMemory() {
		log.CopyLimit = int((u.capacity - a.m.keys.Bytes()) / 4)
	}
}

// endUnit commits the unit, or rolls it back and returns the limit that it exceeded. After a commit, the
// caller must publish the messages.
func (a *applier) endUnit() error {
	u := &a.unit
	u.open, a.budget.ceiling.capacity = false, u.capacity
	a.m.memory.ResetReplies()
	if a.version() >= feature.WorkingMemory && !u.readOnly {
		a.m.scripts.usageHash += uint64(a.m.keys.UndoLog().Size())
	}
	if u.limit == nil || u.certain {
		a.m.keys.Commit()
		return nil
	}
	a.m.keys.Undo()
	if s := a.system.Shards(); s != nil { // undoing a flush brings back hidden keys, which are garbage by now
		shardApplier{a}.reconcileKeys(s, s)
	}
	a.m.changes.undo(u.changes)
	// Later commands get the random seeds that they would have without the unit, which recovery omits.
	a.progress.flushes, a.logged, a.txn, u.messages = a.progress.flushes[:u.flushes], u.logged, nil, nil
	return u.limit
}

// aborted reports whether a unit is open and must stop.
func (u *unit) aborted() bool { return u.open && u.limit != nil && !u.certain }

// publish sends the messages of the proposal's commands before the given index.
func (u *unit) publish(before int) {
	for ; len(u.messages) > 0 && u.messages[0].command < before; u.messages = u.messages[1:] {
		m := &u.messages[0]
		m.observer.Published(m.shard, m.channel, m.payload)
	}
}

// isLimit reports whether err is one of our own limits, at a cluster version in which any such error leaves
// no trace.
func (a *applier) isLimit(err error) bool {
	return err != nil && a.version() >= feature.AtomicLimits && exceedsLimit(err)
}

// exceedsLimit reports whether a command or script has failed because of one of our own limits.
func exceedsLimit(err error) bool {
	_, is := errors.AsType[resp.LimitError](err)
	return is || isLimitError(err)
}

// isLimitError reports whether a script has exceeded a limit.
func isLimitError(err error) bool {
	_, is := errors.AsType[lua.LimitError](err)
	return is
}

// countsMemory reports whether the unit's own memory counts against a capacity.
func (a *applier) countsMemory() bool {
	return a.unit.open && a.unit.capacity != 0 && a.batch.Version >= feature.WorkingMemory
}

// chargeUndoLog lowers the capacity by the memory of the undo log, and returns what is left above a
// keyspace of the given size. countsMemory must be true.
func (a *applier) chargeUndoLog(size int64) (free int64) {
	capacity := a.unit.capacity - int64(a.m.keys.UndoLog().Size())
	a.budget.ceiling.capacity = max(capacity, 1)
	return capacity - size
}

// trackScripts makes the script cache and the function libraries part of the unit, until the caller
// calls Untrack on the cache.
func (a *applier) trackScripts() {
	s, log := &a.m.scripts, a.m.keys.UndoLog()
	if s.cache.Track(log.OnUndo); !log.FirstChange(&s.logMark) {
		return
	}
	restore, before := s.cache.Save(), a.system
	log.OnUndo(func() {
		if restore(); a.system != before { // it has the revision of the libraries; an aborted move stays aborted
			a.system = before.WithShards(a.system.Shards())
		}
	})
}
