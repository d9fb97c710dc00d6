package keyspace

import (
	"encoding/binary"
	"slices"
)

// A small collection is stored inline, like a short string, which saves its header, its pointer and their
// cache misses. Commands do not notice: a reader gets a collection that aliases the record, and the writer gets
// a draft, which Txn.Changed stores.
//
// Whether a collection is inline depends only on what a snapshot holds of it, so replicas agree on sizes and on
// the charges to the undo log.

// Inlinable is implemented by the collections of a type whose Storage.Inlines is set.
type Inlinable interface {
	Collection
	// Inline returns the collection as a buffer and a tag of at most MaxTag. It is called only if Size is at most
	// MaxInlineSize. ok must be false if a member has a deadline, and must be equal on every replica.
	Inline() (data []byte, tag int, ok bool)
	// OpenInline replaces the contents by a result of Inline, for which Size returned size. The collection
	// aliases data, and may use its capacity.
	OpenInline(data []byte, tag, size int)
}

// The value of an inline collection is a little-endian header of 10 bits for its Size and 14 for its tag,
// followed by its buffer.
const (
	inlineHeaderSize = 3
	sizeBits         = 10
	sizeMask         = 1<<sizeBits - 1

	// MaxInlineSize is the largest Size of an inline collection. Every write copies the whole collection,
	// and beyond this size that costs more than the cache misses that it saves. Changing it requires a new cluster version.
	MaxInlineSize = 640
	// MaxTag is the largest tag of an Inlinable.
	MaxTag = 1<<(8*inlineHeaderSize-sizeBits) - 1
)

// inlineSize returns the Size of an inline collection.
func inlineSize(value []byte) int { return int(binary.LittleEndian.Uint16(value)) & sizeMask }

// inlineForm returns the header and the buffer of v, given its Size. ok is false if v must be an object.
func (t *Types) inlineForm(v Value, kind Type, size int) (header int, data []byte, ok bool) {
	if size > MaxInlineSize || !t.rows[kind].Inlines {
		return 0, nil, false
	}
	c, ok := v.(Inlinable)
	if !ok {
		return 0, nil, false
	}
	data, tag, ok := c.Inline()
	return tag<<sizeBits | size, data, ok
}

func appendInlineHeader(b []byte, header int) []byte {
	return append(b, byte(header), byte(header>>8), byte(header>>16))
}

// inlineOrObject returns what a record holds of v: its encoding in buf, or else a new object.
func (s *Space) inlineOrObject(v Value, buf *[]byte) (inline []byte, obj *object) {
	size := v.Size()
	if header, data, ok := s.types.inlineForm(v, v.Type(), size); ok {
		*buf = append(appendInlineHeader((*buf)[:0], header), data...)
		return *buf, nil
	}
	return nil, &object{Value: v, Epoch: s.epochs.Now(), Size: size}
}

// openInline makes c alias an inline collection.
func openInline(c Inlinable, value []byte) {
	header := int(value[0]) | int(value[1])<<8 | int(value[2])<<16
	c.OpenInline(value[inlineHeaderSize:], header>>sizeBits, header&sizeMask)
}

func (s *Space) newInlinable(t Type) Inlinable { return s.types.rows[t].New(s.workspace).(Inlinable) }

// inlineValue returns a new collection that aliases a record's data, or nil for a string or no data.
func (s *Space) inlineValue(data []byte) Value {
	if len(data) == 0 || typeOf(data) == String {
		return nil
	}
	c := s.newInlinable(typeOf(data))
	openInline(c, slices.Clip(Entry{data: data, space: s}.inline()))
	return c
}

// inlinables holds a collection of each type for reuse. The zero value is ready to use.
type inlinables [MaxTypes]Inlinable

// open returns a collection that aliases value until the next call for its type.
func (in *inlinables) open(s *Space, t Type, value []byte) Inlinable {
	if in[t] == nil {
		in[t] = s.newInlinable(t)
	}
	openInline(in[t], value)
	return in[t]
}

// drafts holds the writable copies of the two inline collections that the writer has edited or stored last.
type drafts struct {
	slots [2]draft
	last  int // index of the slot that was used last
}

// draftCapacity lets most writes add to a draft without an allocation.
const draftCapacity = MaxInlineSize + 128

// draft is the writable copy of an inline collection.
type draft struct {
	// pos and version identify the record that value belongs to. value is nil in an unused draft.
	pos, version uint64
	value        Value

	reused inlinables
	buf    []byte
}

// find returns the draft of a record, or nil.
func (ds *drafts) find(pos, version uint64) *draft {
	for i := range ds.slots {
		if d := &ds.slots[i]; d.version == version && d.pos == pos && d.value != nil {
			ds.last = i
			return d
		}
	}
	return nil
}

// take returns the draft of a record. If it has none, it gets the draft that has been unused for longer.
func (ds *drafts) take(pos, version uint64) *draft {
	d := ds.find(pos, version)
	if d == nil {
		ds.last ^= 1
		d = &ds.slots[ds.last]
		d.pos, d.version = pos, version
	}
	return d
}

// draftOf returns a writable copy of the inline collection at the cursor, whose record has the given data.
func (d *database) draftOf(data []byte) Value {
	dr := d.space.drafts.take(d.cursor.Pos(), versionOf(data))
	if dr.buf == nil {
		dr.buf = make([]byte, 0, draftCapacity)
	}
	dr.value = dr.reused.open(d.space, typeOf(data), append(dr.buf, Entry{data: data, space: d.space}.inline()...))
	return dr.value
}

// stored notes that a record now holds v, which the command may go on to modify. A draft that has become an object
// is given up, with the buffer that it may alias.
func (ds *drafts) stored(pos, version uint64, v Value, inline bool) {
	if inline {
		ds.take(pos, version).value = v
		return
	}
	for i := range ds.slots {
		if d := &ds.slots[i]; d.value == v {
			d.value, d.reused[v.Type()], d.buf = nil, nil, nil
		}
	}
}

// modified returns the value at the cursor, with the changes since Edit. data and obj are those of its record.
func (d *database) modified(data []byte, obj *object) Value {
	if obj != nil {
		return valueOf(obj)
	}
	dr := d.space.drafts.find(d.cursor.Pos(), versionOf(data))
	if dr == nil {
		panic("keyspace: change to a collection that is not being edited")
	}
	return dr.value
}

// rewrite stores v, the modified value of the inline collection at the cursor, whose record has the given data.
func (t *Txn) rewrite(key, old []byte, v Value, version uint64) {
	s, d := t.space, t.data()
	kind, head, size := typeOf(old), headSize(old), v.Size()
	oldSize := inlineSize(old[head:])
	s.written += max(0, size-oldSize)
	header, data, ok := s.types.inlineForm(v, kind, size)
	if !ok {
		t.convert(key, old, v, version)
		return
	}
	s.drafts.find(d.cursor.Pos(), versionOf(old)).version = version
	if n := inlineHeaderSize + len(data); size != oldSize || head+n != len(old) {
		d.saveTotals()
		d.grow(inlineUsage(len(key), head, n, size).minus(inlineUsage(len(key), head, len(old)-head, oldSize)))
	}
	var buf [stampSize + timeSize + inlineHeaderSize]byte
	binary.LittleEndian.PutUint64(buf[:], version<<flagBits|uint64(old[0]))
	if head > stampSize {
		copy(buf[stampSize:], old[stampSize:head])
	}
	d.cursor.Put(key, appendInlineHeader(buf[:head], header), data, nil)
}

// convert is like rewrite for a value that enters or leaves its record.
func (t *Txn) convert(key, old []byte, v Value, version uint64) {
	s, at := t.space, place{pos: t.data().cursor.Pos()}
	c := content{meta{version: version, expireAt: metaOf(old).expireAt}, body{kind: typeOf(old)}}
	c.inline, c.obj = s.inlineOrObject(v, &s.scratch)
	s.drafts.stored(at.pos, version, v, c.obj == nil)
	if s.export != nil {
		s.export.takeBase(keyID(t.index, at.pos), key) // later values share no page with it
	}
	t.data().put(at, key, c)
}
