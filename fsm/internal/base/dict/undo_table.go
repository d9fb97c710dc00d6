package dict

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Changing these numbers requires a new cluster version.
const (
	// maxListedChanges is the number of changes after which a table switches to oldRecords, if the log
	// is large.
	maxListedChanges = 128
	// maxCopiedDrop is the size of the records that DropFirst copies into the log. A larger removal
	// retains the dropped pages instead, and about as much again in inner nodes.
	maxCopiedDrop = 64 << 10
)

// absent is the kept length of a record that did not exist.
const absent = -1

// Track logs the table's changes to l whenever l is active. It reports whether l is active and has not
// seen the table since Begin. It is a no-op on a nil table.
func (t *Table) Track(l *UndoLog) (first bool) {
	if t == nil {
		return false
	}
	if t.log != l {
		t.log, t.logMark = l, 0
	}
	if first = l.FirstChange(&t.logMark); first {
		t.logged, t.oldAt = 0, 0
	}
	return first
}

// logRecord logs the record at the cursor, or its absence. The last kept bytes of its data are not about
// to change, and are left out.
func (c *Cursor) logRecord(key []byte, kept int, deleting bool) {
	var ref *Object
	r := oldRecord{c.pos, key, nil, absent, deleting}
	if c.found {
		r.data, ref = c.Data()
		r.kept = kept
	}
	c.t.logRecord(&r, ref)
}

// oldRecord is a record before a change. It omits the pointer, which would make the key escape to the heap.
type oldRecord struct {
	pos       uint64
	key, data []byte
	kept      int
	deleting  bool
}

func (r *oldRecord) size() int { return recordMemory(len(r.key), len(r.data)) }

// head returns the part of the data that must be saved.
func (r *oldRecord) head() []byte { return r.data[:len(r.data)-max(r.kept, 0)] }

func (t *Table) logRecord(r *oldRecord, ref *Object) {
	l := t.log
	if l.FirstChange(&t.logMark) {
		t.logged, t.oldAt = 0, 0
	}
	switch {
	case !l.on: // abandoned in the middle of DropFirst
		return
	case t.logged < maxListedChanges:
		t.logged++
	case t.oldAt == 0 && l.Large():
		t.oldAt = uint32(len(l.changes))
		l.Add(&oldRecords{t: t})
	}
	switch o := t.bulkLog().(type) {
	case *oldRecords:
		o.save(r, ref)
		return
	case *oldPages:
		o.charge(r)
		return
	}
	head := r.head()
	c := l.Add((*tableUndoer)(t))
	c.Pos, c.N, c.M, c.Ref = r.pos, int32(len(r.key)), int32(r.kept), ref
	c.Bytes = bigcopy.Append(bigcopy.Append(l.Allocate(len(r.key)+len(head)), r.key), head)
}

// bulkLog returns the oldRecords or oldPages that t's changes go to, or nil if they are listed one by one.
func (t *Table) bulkLog() Undoer {
	if t.oldAt == 0 {
		return nil
	}
	return t.log.changes[t.oldAt].Target
}

// tableUndoer restores one record from a Change. The first Change.N bytes of Change.Bytes are the key, and the rest is
// the record's old data. Change.M is the length of a suffix of that data which was not logged, because the current
// record still ends with it. M is absent if the record did not exist.
type tableUndoer Table

func (t *tableUndoer) Undo(was *Change) {
	var c Cursor
	c.restore((*Table)(t), was.Pos, Record{was.Bytes[:was.N], was.Bytes[was.N:], was.Ref.(*Object)}, int(was.M))
}

// restore puts a logged record back.
func (c *Cursor) restore(t *Table, pos uint64, r Record, kept int) {
	switch c.Seek(t, pos, r.Key, nil); kept {
	case absent:
		c.Delete()
	case 0:
		c.Put(r.Key, nil, r.Data, r.Ref)
	default:
		now, _ := c.Data()
		c.Put(r.Key, r.Data, slices.Clone(now[len(now)-kept:]), r.Ref)
	}
}

// oldRecords holds each changed record of a table once, however often it changes.
type oldRecords struct {
	t      *Table
	saved  Table // the data is the kept length as a varint, then the rest of the old data
	cursor Cursor
	sweep  sweep
}

func (o *oldRecords) save(r *oldRecord, ref *Object) {
	l := o.t.log
	if r.deleting {
		if o.sweep.follow(o.t, r); l.size > l.CopyLimit && o.sweep.dense() {
			o.t.logPages(o.sweep)
			return
		}
	}
	data, kept := r.head(), r.kept
	if o.cursor.Seek(&o.saved, r.pos, r.key, nil) {
		first, firstKept := decodeOld(o.cursor.Record())
		if firstKept <= max(kept, 0) {
			return
		}
		// Bytes that the first change kept are about to change.
		l.Charge(-recordMemory(len(r.key), len(first.Data)))
		data, ref, kept = slices.Concat(first.Data, r.data[len(r.data)-firstKept:]), first.Ref, 0
	} else if !r.deleting {
		o.sweep.passed += scatteredCost // a snapshot would copy pages for such changes
	}
	var buf [binary.MaxVarintLen64]byte
	o.cursor.Put(r.key, binary.AppendVarint(buf[:0], int64(kept)), data, ref)
	size := recordMemory(len(r.key), len(data))
	if l.Charge(size); r.deleting { // the table's pages leave holes in the heap, which the saved records cannot fill
		l.chargeWaste(size)
	}
}

// Undo frees the saved records as it restores them.
func (o *oldRecords) Undo(*Change) {
	var c Cursor
	for o.saved.Len() > 0 {
		n, size := 0, 0
		o.saved.Ascend(0, func(pos uint64, r Record) bool {
			r, kept := decodeOld(r)
			c.restore(o.t, pos, r, kept)
			n, size = n+1, size+recordMemory(len(r.Key), len(r.Data))
			return size < largeLog
		})
		o.cursor.DropFirst(&o.saved, n)
	}
}

func decodeOld(r Record) (old Record, kept int) {
	n, size := binary.Varint(r.Data)
	r.Data = r.Data[size:]
	return r, int(n)
}

func recordMemory(key, data int) int { return key + data + RecordCost(key, data) }

// logFirst logs the first n records before they are dropped. If it returns a snapshot, the caller must
// release that after the drop.
func (t *Table) logFirst(n int) (snapshot *Table) {
	size := 0
	t.root.eachFirst(n, func(_ uint64, r Record) { size += recordMemory(len(r.Key), len(r.Data)) })
	if size <= maxCopiedDrop {
		t.root.eachFirst(n, func(pos uint64, r Record) { t.logRecord(&oldRecord{pos, r.Key, r.Data, 0, true}, r.Ref) })
		return nil
	}
	t.log.Charge(size + maxCopiedDrop)
	t.Track(t.log)
	if _, retained := t.bulkLog().(*oldPages); retained {
		return nil
	}
	// Because of the snapshot, the drop copies the path to the first remaining record. The old root then
	// reaches the dropped records only through nodes that the table no longer has.
	root := t.root
	t.log.OnUndo(func() {
		var c Cursor
		root.eachFirst(n, func(pos uint64, r Record) { c.restore(t, pos, r, 0) })
	})
	t.oldAt = 0 // later changes must be undone before this one
	return t.Snapshot()
}

// eachFirst calls fn for the first count records of the subtree. count must be positive.
func (n *node) eachFirst(count int, fn func(pos uint64, r Record)) {
	n.ascend(0, fullSpan, func(pos uint64, r Record) bool {
		fn(pos, r)
		count--
		return count > 0
	})
}
