package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// A transaction or script that hits a limit must leave no writes behind. Between Begin and Undo or
// Commit, tables and values therefore save their old contents in an undo log. A database's tables are
// always attached to the log, and a collection or long string is attached on its first write.
//
// Begin starts three epochs, so that an object's epoch tells which of four kinds it is:
//
//	earlier     predates Begin, and is not attached
//	the first   predates Begin, and is attached
//	the third   was created since Begin; Undo discards it, so nothing about it is logged
//	the second  the same, and the log has been charged for its tables

// savepoint is the state that Undo needs in addition to the undo log.
type savepoint struct {
	counter       uint64
	usage         usage
	fieldExpiries int
	counts        Counts
	// The lengths of the observers' lists.
	signals, events, notified int
}

// Begin starts logging changes for Undo. Until Undo or Commit, only Txns may modify s.
func (s *Space) Begin() {
	s.log.Begin()
	s.log.Paged = s.coldCharges
	s.epochs.Next()
	s.epochs.Next()
	s.epochs.Next()
	b := &s.savepoint
	b.fieldExpiries, b.counter, b.usage = s.fieldExpiries, s.counter, s.usage
	b.counts = s.counts
	if s.signals != nil {
		b.signals = len(s.signals.list)
	}
	if s.events != nil {
		b.events = countEvents(&s.events.list)
	}
	if s.notified != nil {
		b.notified = countEvents(&s.notified.notified)
	}
}

// UndoLog returns the log, which other state may join to be rolled back with the keys.
func (s *Space) UndoLog() *dict.UndoLog { return &s.log }

// Commit keeps the changes made since Begin.
func (s *Space) Commit() {
	s.log.Commit()
	s.forgetTouched()
}

// Undo rolls back all changes since Begin, including signals, events and notifications. The version
// counter is kept, because caches identify values by version.
func (s *Space) Undo() {
	s.undoCold()
	s.drafts = drafts{} // an interrupted command may have left a large value there
	b := &s.savepoint
	s.fieldExpiries, s.usage = b.fieldExpiries, b.usage
	s.counts = b.counts
	if s.signals != nil {
		s.signals.list = truncate(s.signals.list, b.signals)
	}
	if s.events != nil {
		truncateEvents(&s.events.list, b.events)
	}
	if s.notified != nil {
		truncateEvents(&s.notified.notified, b.notified)
	}
}

func truncate[T any](list []T, n int) []T {
	clear(list[n:])
	return list[:n]
}

// ResetWritten sets Written and Shared to 0.
func (s *Space) ResetWritten() {
	s.writtenBefore += int64(s.written)
	s.written, s.shared = 0, 0
}

// Written approximates the memory allocated by writes, without subtracting what they freed. After
// ResetWritten, the result is equal on every replica.
func (s *Space) Written() int { return s.written }

// Shared returns the number of bytes in Written that belong to copy-on-write copies. Those bytes
// are shared with the original value, so they took no time to write.
func (s *Space) Shared() int { return s.shared }

// The number of bytes added to Written by flushing or swapping a database, and by creating a key.
const (
	databasesCost = 2048
	creationCost  = 128
)

// saveTotals must precede a change to d.totals.
func (d *database) saveTotals() {
	if log := &d.space.log; log.FirstChange(&d.logMark) {
		d.savedTotals = d.totals
		log.Add((*totalsUndoer)(d))
	}
}

type totalsUndoer database

func (d *totalsUndoer) Undo(*dict.Change) { d.totals = d.savedTotals }

// beforeReplacingDBs charges for replacing or swapping databases, and logs the function that reverts it.
func (s *Space) beforeReplacingDBs(undo func()) {
	s.export.fail(errExportReplaced)
	s.written += databasesCost
	if s.log.Active() {
		s.log.Charge(databasesCost)
		s.log.OnUndo(undo)
	}
}

// attachedEpoch returns the epoch of objects that are attached to the active log.
func (s *Space) attachedEpoch() uint64 { return s.epochs.Now() - 2 }

// isNew reports whether the log is active and o was created since Begin. o may be nil.
func (s *Space) isNew(o *object) bool {
	return o != nil && s.log.Active() && o.Epoch > s.attachedEpoch()
}

// track attaches an object that predates Begin to the undo log.
func (s *Space) track(o *object) {
	s.log.Add((*sizeUndoer)(o)).Pos = uint64(o.Size)
	valueOf(o).Track(&s.log)
	s.chargeThaw(o)
	o.Epoch = s.attachedEpoch()
}

type sizeUndoer object

func (o *sizeUndoer) Undo(c *dict.Change) { o.Size = int(c.Pos) }

// beforeReplace prepares the active log for a record whose object changes from old to next. Either may be
// nil. The caller must pass the result to UndoLog.Resume once it has changed the record.
func (s *Space) beforeReplace(old, next *object) (paused bool) {
	if s.isNew(old) { // first, because next may be the same object
		s.log.Charge(-s.newOverhead(old))
	}
	if s.isNew(next) {
		s.chargeNew(next)
	} else if next != nil { // it was renamed, or stays in place
		s.log.Charge(-next.Size)
	}
	if s.isNew(old) { // the log has the record that preceded it, and must not keep it alive
		return s.log.Pause()
	}
	if old != nil {
		s.log.Charge(old.Size)
	}
	return false
}

// chargeNew charges the log for an object that was created since Begin.
func (s *Space) chargeNew(o *object) {
	if c, ok := o.Value.(Packable); ok && !c.Small() {
		o.Epoch = s.epochs.Now() - 1
	}
	s.log.Charge(s.newOverhead(o))
}

// newOverhead bounds the headers and unused capacity that the size of a value leaves out. Nodes measure
// them between entries, but one unit can create enough values to fill a node, so it is charged for them.
func (s *Space) newOverhead(o *object) int {
	headers := 0 // of the tables that one long member or one deadline brings
	if o.Epoch != s.epochs.Now() {
		headers = o.Value.(Packable).TableHeaders(o.Size)
	}
	return headers + min(o.Size, chunkSize)/4
}

// cloneSource returns the object that replaces the source of a copy.
func (s *Space) cloneSource(o *object) *object {
	clone := &object{Value: valueOf(o).Clone(), Epoch: s.epochs.Now(), Size: o.Size}
	if !s.log.Active() || s.isNew(o) {
		return clone
	}
	// The log keeps o alive, so what the clone overwrites counts as it would have for o.
	clone.Epoch = s.attachedEpoch() - 1
	if c, ok := o.Value.(Packable); ok && c.Small() {
		s.log.Charge(o.Size)
	} else { // a list of chunks, or one path of a tree
		s.log.Charge(min(o.Size, chunkSize+o.Size/1024))
	}
	return clone
}
