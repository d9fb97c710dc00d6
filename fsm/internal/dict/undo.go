package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// UndoLog records how to roll back changes to tables and other values. The zero value is inactive
// and ready to use.
type UndoLog struct {
	on      bool
	changes []change // oldest first
	atEnd   []func() // run on both commit and rollback
	buf     []byte   // backing store for Copy
	size    int
}

// change is one undo entry: either an old record or an undo function. Records are the common case
// and are stored inline to avoid allocating a closure for each.
type change struct {
	target undoer
	pos    uint64
	key    []byte // the record's key followed by its data
	data   int    // offset of the data in key, or the constant absent if the record did not exist
	ref    any
}

type undoer interface{ undo(c *change) }

type undoFunc func()

func (f undoFunc) undo(*change) { f() }

const (
	absent = -1
	// changeCost approximates the memory of a change, excluding copied bytes.
	changeCost = 128
	// maxLogSize limits the memory for individual changes. Beyond it, values are snapshotted
	// instead, which copies each changed page at most once.
	maxLogSize = 16 << 20
	// maxDropUndoRecords is the maximum number of records that DropFirst saves individually in the
	// undo log. A larger removal snapshots the table instead.
	maxDropUndoRecords = 1000
)

// Begin activates the log, which must be inactive.
func (l *UndoLog) Begin() { l.on = true }

// Active reports whether changes must be logged. It accepts a nil log.
func (l *UndoLog) Active() bool { return l != nil && l.on }

// Full reports whether callers should snapshot values instead of logging individual changes.
func (l *UndoLog) Full() bool { return l.size > maxLogSize }

// OnUndo registers a function that reverts a change. Undo calls such functions in reverse order,
// with the log inactive.
func (l *UndoLog) OnUndo(undo func()) { l.add(change{target: undoFunc(undo)}) }

func (l *UndoLog) add(c change) {
	l.changes = append(l.changes, c)
	l.size += changeCost
}

// AtEnd registers a function to run after either Commit or Undo.
func (l *UndoLog) AtEnd(fn func()) { l.atEnd = append(l.atEnd, fn) }

// Copy returns a copy of b that is valid until Commit or Undo.
func (l *UndoLog) Copy(b []byte) []byte { return l.copy(b, nil) }

func (l *UndoLog) copy(a, b []byte) []byte {
	if len(a)+len(b) == 0 {
		return nil
	}
	l.size += len(a) + len(b)
	start := len(l.buf)
	l.buf = bigcopy.Append(bigcopy.Append(l.buf, a), b) // earlier copies keep the old array alive
	return l.buf[start:len(l.buf):len(l.buf)]
}

// Undo reverts all changes and deactivates the log.
func (l *UndoLog) Undo() {
	l.on = false
	for i := len(l.changes) - 1; i >= 0; i-- {
		l.changes[i].target.undo(&l.changes[i])
	}
	l.Commit()
}

// Commit keeps all changes and deactivates the log.
func (l *UndoLog) Commit() {
	l.on = false
	for _, fn := range l.atEnd {
		fn()
	}
	const maxRetained = 4096 // larger buffers are not reused
	if cap(l.changes) > maxRetained || cap(l.buf) > maxRetained*64 {
		*l = UndoLog{}
		return
	}
	clear(l.changes)
	clear(l.atEnd)
	l.changes, l.atEnd, l.buf, l.size = l.changes[:0], l.atEnd[:0], l.buf[:0], 0
}

// Track logs the table's changes to l whenever l is active. It is a no-op on a nil table.
func (t *Table[P]) Track(l *UndoLog) {
	if t != nil {
		t.log = l
	}
}

// logRecord logs the record at the cursor, or its absence.
func (c *Cursor[P]) logRecord(key []byte) {
	switch l := c.t.log; {
	case l.Full():
		c.t.logAll()
	case c.found:
		c.t.logRecord(c.pos, c.Record())
	default:
		l.add(change{target: c.t, pos: c.pos, key: l.Copy(key), data: absent})
	}
}

func (t *Table[P]) logRecord(pos uint64, r Record[P]) {
	t.log.add(change{target: t, pos: pos, key: t.log.copy(r.Key, r.Data), data: len(r.Key), ref: r.Ref})
}

func (t *Table[P]) undo(was *change) {
	var c Cursor[P]
	if was.data == absent {
		c.Seek(t, was.pos, was.key, nil)
		c.Delete()
		return
	}
	key, data := was.key[:was.data], was.key[was.data:]
	ref, _ := was.ref.(*P)
	c.Seek(t, was.pos, key, nil)
	c.Put(key, nil, data, ref)
}

// logFirst logs the first n records before they are dropped.
func (t *Table[P]) logFirst(n int) {
	if n > maxDropUndoRecords || t.log.Full() {
		t.logAll()
		return
	}
	t.AscendAt(0, func(pos uint64, r Record[P]) bool {
		t.logRecord(pos, r)
		n--
		return n > 0
	})
}

// logAll snapshots the whole table and suspends logging until Commit or Undo.
func (t *Table[P]) logAll() {
	l, before := t.log, t.Snapshot()
	t.log = nil
	l.OnUndo(func() {
		t.freeze(0)
		t.root, t.size = before.root, before.size
		t.writes++
		t.moves++
	})
	l.AtEnd(func() {
		before.Release()
		t.log = l
	})
}
