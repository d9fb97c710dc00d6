package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Log remembers how to take changes back, while it is on. Tables and other values note what
// they lose. The zero value is off and ready for use.
type Log struct {
	on      bool
	changes []change // the newest is last
	ends    []func() // called at the end, whether anything is taken back or not
	room    []byte   // for copies
	size    int
}

// change is what is known of one change: what a record was, or only a function that takes the
// change back. Most changes are of records, and a function for each would be garbage.
type change struct {
	of   undoer
	pos  uint64
	key  []byte // the record's key followed by its data
	data int    // where the data begins, or absent
	ref  any
}

type undoer interface{ undo(c *change) }

type undoFunc func()

func (f undoFunc) undo(*change) { f() }

const (
	absent = -1
	// changeCost is about what a change takes besides copies.
	changeCost = 128
	// mostNoted is how many bytes of single changes are noted. After that, values are kept
	// as a whole: like a snapshot, this copies what is changed, and no more than once.
	mostNoted = 16 << 20
	// mostFirst is how many records that are dropped together are noted one by one.
	mostFirst = 1000
)

// Begin turns the log on. It must be off.
func (l *Log) Begin() { l.on = true }

// On says whether changes have to be noted.
func (l *Log) On() bool { return l != nil && l.on }

// Full says that values should be kept as a whole from now on.
func (l *Log) Full() bool { return l.size > mostNoted }

// Note adds a function that takes a change back. It runs with the log off, after everything
// that was noted later has been taken back.
func (l *Log) Note(undo func()) { l.add(change{of: undoFunc(undo)}) }

func (l *Log) add(c change) {
	l.changes = append(l.changes, c)
	l.size += changeCost
}

// AtEnd adds a function to be called when the log ends, whether changes stay or not.
func (l *Log) AtEnd(fn func()) { l.ends = append(l.ends, fn) }

// Copy returns a copy that is valid until the log ends.
func (l *Log) Copy(b []byte) []byte { return l.copy(b, nil) }

func (l *Log) copy(a, b []byte) []byte {
	if len(a)+len(b) == 0 {
		return nil
	}
	l.size += len(a) + len(b)
	start := len(l.room)
	l.room = bigcopy.Append(bigcopy.Append(l.room, a), b) // if it moves, earlier copies keep the old memory
	return l.room[start:len(l.room):len(l.room)]
}

// Undo takes all changes back and turns the log off.
func (l *Log) Undo() {
	l.on = false
	for i := len(l.changes) - 1; i >= 0; i-- {
		l.changes[i].of.undo(&l.changes[i])
	}
	l.Keep()
}

// Keep lets the changes stay and turns the log off.
func (l *Log) Keep() {
	l.on = false
	for _, fn := range l.ends {
		fn()
	}
	const most = 4096 // changes for which the memory is kept
	if cap(l.changes) > most || cap(l.room) > most*64 {
		*l = Log{}
		return
	}
	clear(l.changes)
	clear(l.ends)
	l.changes, l.ends, l.room, l.size = l.changes[:0], l.ends[:0], l.room[:0], 0
}

// Track has the table's changes noted in a log whenever that is on. A nil table has none.
func (t *Table[P]) Track(l *Log) {
	if t != nil {
		t.log = l
	}
}

// note notes the record at the cursor, or that there is none, before that changes.
func (c *Cursor[P]) note(key []byte) {
	switch l := c.t.log; {
	case l.Full():
		c.t.noteAll()
	case c.found:
		c.t.note(c.pos, c.Record())
	default:
		l.add(change{of: c.t, pos: c.pos, key: l.Copy(key), data: absent})
	}
}

// note notes a record.
func (t *Table[P]) note(pos uint64, r Record[P]) {
	t.log.add(change{of: t, pos: pos, key: t.log.copy(r.Key, r.Data), data: len(r.Key), ref: r.Ref})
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

// noteFirst notes the first n records before they are dropped.
func (t *Table[P]) noteFirst(n int) {
	if n > mostFirst || t.log.Full() {
		t.noteAll()
		return
	}
	t.AscendAt(0, func(pos uint64, r Record[P]) bool {
		t.note(pos, r)
		n--
		return n > 0
	})
}

// noteAll keeps the whole table as it is. Until the log ends, nothing more is noted.
func (t *Table[P]) noteAll() {
	l, before := t.log, t.Snapshot()
	t.log = nil
	l.Note(func() {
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
