package keyspace

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A cold value is in a file on this node's disk, and a stub stands in for it. Which values are cold differs
// between replicas, so a stub answers for the size of its value, and a write first turns it back into the record that
// the other replicas have. Reading a cold value never changes the table. See "Cold values" in DESIGN.md.
//
// The stub of an object is an object too, so its record stays as it is. The stub of an inline value replaces that
// value in the record, and sets isCold in the stamp.

// inlineStub is the value of a record that has isCold.
type inlineStub struct {
	ref    cold.Ref
	size   int // the Size of a collection; 0 for a string
	length int // of the inline value
}

const inlineStubSize = 3*4 + 2*2

func stubOf(data []byte) inlineStub {
	b, le := data[len(data)-inlineStubSize:], binary.LittleEndian
	ref := cold.Ref{File: le.Uint32(b), Offset: le.Uint32(b[4:]), Len: le.Uint32(b[8:])}
	return inlineStub{ref, int(le.Uint16(b[12:])), int(le.Uint16(b[14:]))}
}

// record returns the data of a cold record, given that of its hot or an earlier cold form.
func (s inlineStub) record(old []byte) []byte {
	head, le := headSize(old), binary.LittleEndian
	b := append(make([]byte, 0, head+inlineStubSize), old[:head]...)
	b[0] |= isCold
	b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, s.ref.File), s.ref.Offset), s.ref.Len)
	return le.AppendUint16(le.AppendUint16(b, uint16(s.size)), uint16(s.length))
}

// hotUsage is recordUsage for the record that a cold one stands for.
func hotUsage(key int, data []byte) usage {
	head, s := headSize(data), stubOf(data)
	if typeOf(data) == String {
		return usage{full: recordSize(key, head+s.length)}
	}
	return inlineUsage(key, head, s.length, s.size)
}

// hotDataLen returns the length that a record's data has on a replica where it is hot.
func hotDataLen(data []byte) int {
	if data[0]&isCold == 0 {
		return len(data)
	}
	return headSize(data) + stubOf(data).length
}

// objectStub is the Value of a cold object. Callers get the loaded value instead, and the writer replaces the object
// before it modifies it.
type objectStub struct {
	ref       cold.Ref
	size      int32
	scanSteps int32 // see Expiring.DeadlineScanSteps
	kind      Type
	times     *MemberTimes // nil if they are all 0
}

const (
	objectStubSize = 32
	errStub        = "keyspace: use of a cold object's stub"
)

func (s *objectStub) Type() Type                { return s.kind }
func (s *objectStub) Size() int                 { return int(s.size) }
func (s *objectStub) Overhead(int) int          { return objectStubSize }
func (s *objectStub) Patchable() bool           { return false }
func (s *objectStub) Clone() Value              { panic(errStub) }
func (s *objectStub) CloneCost() (int, int)     { panic(errStub) }
func (s *objectStub) Track(*dict.UndoLog)       { panic(errStub) }
func (s *objectStub) Diff(Value, func([]byte))  { panic(errStub) }
func (s *objectStub) Patch([]byte, int64) error { panic(errStub) }

// coldRef returns the location of a record's value, if that is cold.
func coldRef(data []byte, obj *object) (ref cold.Ref, stubbed bool) {
	if obj != nil {
		s, stubbed := obj.Value.(*objectStub)
		if stubbed {
			ref = s.ref
		}
		return ref, stubbed
	}
	if len(data) == 0 || data[0]&isCold == 0 {
		return ref, false
	}
	return stubOf(data).ref, true
}

// storedForm returns the value of a hot record as a file holds it, in new memory.
func (s *Space) storedForm(data []byte, obj *object) []byte {
	switch {
	case obj != nil:
		return encodeObject(make([]byte, 0, obj.Size), valueOf(obj))
	case typeOf(data) == String:
		return bytes.Clone(data[headSize(data):])
	}
	return encodeObject(make([]byte, 0, len(data)), s.inlineValue(data))
}

// encodeObject appends the stored form of a value: a string's bytes, or a collection's parts, each after its length.
// Snapshots hold values in the same form, and may refer to the stored bytes.
func encodeObject(b []byte, v Value) []byte {
	if r, ok := v.(*rope); ok {
		return r.appendTo(b, 0, r.size)
	}
	_ = v.(Collection).Parts(func(part []byte) error { // only this function can fail
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
		return nil
	})
	return b
}

// decodeObject undoes encodeObject. The result may alias stored.
func (t *Types) decodeObject(kind Type, stored []byte, ws *dict.Workspace) Value {
	if kind == String {
		return ropeOf(stored)
	}
	load := t.rows[kind].NewLoader(ws)
	var err error
	for len(stored) > 0 && err == nil {
		n, size := binary.Uvarint(stored)
		err, stored = load.Add(stored[size:][:n]), stored[size+int(n):]
	}
	var c Collection
	if err == nil {
		c, err = load.Done()
	}
	if err != nil { // the bytes were verified, and every state must load
		panic("keyspace: cannot load a cold value: " + err.Error())
	}
	return c
}

// request returns how to load the value of a cold record in the form that commands use.
func (s *Space) request(data []byte, obj *object) cold.Request {
	if obj != nil {
		return s.objectRequest(obj.Value.(*objectStub))
	}
	stub, kind := stubOf(data), typeOf(data)
	if kind == String {
		return cold.Request{Ref: stub.ref}
	}
	types, ws := s.types, s.workspace
	return cold.Request{Ref: stub.ref, Size: stub.length, Decode: func(stored []byte) (any, int) {
		inline := types.decodeInline(kind, stored, ws)
		return inline, cap(inline)
	}}
}

// objectRequest is like request, for an object. The value is decoded with the writer's workspace, so that the writer
// can store a clone of it in the table.
func (s *Space) objectRequest(stub *objectStub) cold.Request {
	types, ws := s.types, s.workspace
	q := cold.Request{Ref: stub.ref, Decode: func(stored []byte) (any, int) {
		return types.decodeObject(stub.kind, stored, ws), stub.Size()
	}}
	if stub.kind != String { // a string shares the stored bytes
		q.Size = stub.Size()
	}
	return q
}

// coldInline returns the inline value of a record that has isCold. It must not be modified.
func (s *Space) coldInline(data []byte) []byte { return s.tier.Load(s.request(data, nil)).([]byte) }

// decodeInline returns the inline value that has the given stored form. It may alias stored.
func (t *Types) decodeInline(kind Type, stored []byte, ws *dict.Workspace) []byte {
	if kind == String {
		return stored
	}
	v := t.decodeObject(kind, stored, ws)
	// inlineForm depends only on the value, so it reproduces the form that the value had before it went cold.
	header, data, _ := t.inlineForm(v, kind, v.Size())
	return append(appendInlineHeader(make([]byte, 0, inlineHeaderSize+len(data)), header), data...)
}

// coldObject returns the value of a stub for reading. All readers share it.
func (s *Space) coldObject(stub *objectStub) Value { return s.tier.Load(s.objectRequest(stub)).(Value) }

// writableCopy returns a value that the writer may modify in place of o's.
func (s *Space) writableCopy(o *object) Value {
	if stub, stubbed := o.Value.(*objectStub); stubbed {
		s.cloned += int64(o.Size)
		return s.tier.Take(s.objectRequest(stub)).(Value).Clone() // readers may still use the original
	}
	_, copied := valueOf(o).CloneCost()
	s.cloned += int64(copied)
	return valueOf(o).Clone()
}

func isStub(o *object) bool {
	_, stubbed := o.Value.(*objectStub)
	return stubbed
}

// hotData returns the data that a record which has isCold stands for, given its value.
func hotData(data, value []byte) []byte {
	hot := slices.Concat(data[:headSize(data)], value)
	hot[0] &^= isCold
	return hot
}

// loaded returns e with its value, if that is cold. It reads with scan, and the result is valid until scan's next call.
func (e Entry) loaded(scan func(cold.Ref) []byte) Entry {
	switch ref, stubbed := coldRef(e.data, e.obj); {
	case !stubbed:
	case e.obj == nil:
		e.data = hotData(e.data, e.space.types.decodeInline(e.Type(), scan(ref), e.space.workspace))
	default:
		s, stored := e.space, scan(ref)
		s.tier.Reserve(len(stored)+e.obj.Size, func() {
			e.obj = &object{Value: s.types.decodeObject(e.Type(), bytes.Clone(stored), &dict.Workspace{Hasher: s.hasher}), Size: e.obj.Size}
		})
	}
	return e
}

// thaw brings back the inline value at the cursor, whose record has isCold. Other replicas do nothing, so the undo log
// does not see it.
func (d *database) thaw() {
	s, r := d.space, d.cursor.Record()
	key, hot := bytes.Clone(r.Key), hotData(r.Data, s.tier.Take(s.request(r.Data, nil)).([]byte))
	d.forgetCold(key, r.Data, nil)
	d.noteThaw(key, len(hot))
	pos, paused := d.cursor.Pos(), s.log.Pause()
	d.cursor.Put(key, nil, hot, nil)
	s.log.Resume(paused)
	d.cursor.Seek(d.keys, pos, key, nil) // the page may have split
}

// hot returns e, which must come from the last call of Get, with an inline value in its record.
func (t *Txn) hot(e Entry) Entry {
	if e.data[0]&isCold == 0 {
		return e
	}
	d := t.data()
	d.thaw()
	return t.space.entryOf(d.cursor.Record())
}

// beforeColdWrite precedes the replacement or removal of the record at the cursor in a Space with cold values. If the
// undo log needs an inline value, it is brought back. next is the new record's data and object, if there is one.
func (d *database) beforeColdWrite(key []byte, exists bool, next []byte, nextObj *object) {
	if exists {
		data, obj := d.cursor.Data()
		if data[0]&isCold != 0 && d.space.log.Active() {
			d.thaw()
		} else {
			d.forgetCold(key, data, obj)
		}
	}
	d.countCold(key, next, nextObj, 1)
}

// redate gives the record at the cursor, which has isCold, new metadata without reading its value.
func (d *database) redate(key []byte, m meta) {
	old, _ := d.cursor.Data()
	var h header
	before, kind := metaOf(old), typeOf(old)
	data := stubOf(old).record(h.set(m, kind))
	d.noteChange(key, kind)
	d.grow(hotUsage(len(key), data).minus(hotUsage(len(key), old)))
	d.forgetCold(key, old, nil)
	d.countCold(key, data, nil, 1)
	d.cursor.Put(key, nil, data, nil)
	d.reschedule(key, before, m)
}

// mayGoCold reports whether a record's value is of a kind and size that some replica may have cold. The result is the
// same on all replicas.
func (t *Types) mayGoCold(data []byte, obj *object) bool {
	switch {
	case !t.rows[typeOf(data)].Spills:
		return false
	case obj != nil:
		return obj.Size <= cold.MaxSize
	}
	return hotDataLen(data)-headSize(data) >= cold.MinSize
}

// ChargesForCold reports whether commands pay for the values that may be cold on some replica. That is a cluster setting.
func (v *View) ChargesForCold() bool { return v.space.coldCharges }

// ChargesForCold is like View.ChargesForCold.
func (s *Space) ChargesForCold() bool { return s.coldCharges }

// Cold reports whether the whole value is on this node's disk. The result differs between replicas, so no logged
// command may depend on it.
func (e Entry) Cold() bool {
	_, stubbed := coldRef(e.data, e.obj)
	return stubbed
}

// ColdCost reports whether the value of a key may be cold on some replica, and the memory that it then takes while a
// command uses it. It changes nothing that a command could observe.
func (v *View) ColdCost(key []byte) (bytes int, may bool) {
	r, ok := v.lookup(key)
	switch {
	case !ok, r.Data[0]&hasFields != 0 && !v.space.spillsExpiring:
		return 0, false
	case !v.space.types.mayGoCold(r.Data, r.Ref):
		return 0, mayHavePages(r.Ref) // a command holds few pages at a time
	case r.Ref != nil:
		return r.Ref.Size, true
	}
	return hotDataLen(r.Data), true
}

// chargeThaw charges the undo log for an object that a replica may have to bring back into memory.
func (s *Space) chargeThaw(o *object) {
	if s.coldCharges && o.Size <= cold.MaxSize && s.types.rows[valueOf(o).Type()].Spills {
		s.log.Charge(o.Size)
	}
}
