package rdb

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// Redis stores every type beyond its core types as a module value: the type's ID, then fields that each start
// with an opcode, then moduleEnd. Source: redis/src/module.c:RM_SaveUnsigned and the functions after it.

// Opcodes that precede each field of module data.
const (
	moduleEnd = iota
	moduleSigned
	moduleUnsigned
	moduleFloat
	moduleDouble
	moduleString
)

// ModuleType identifies the encoding of a module value.
type ModuleType struct {
	Name    string // nine characters of moduleAlphabet, such as "ReJSON-RL"
	Version int    // 0 to 1023
}

const moduleAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

// moduleTypeOf decodes a type ID: nine 6-bit characters followed by a 10-bit version. Source:
// redis/src/module.c:moduleTypeNameByID.
func moduleTypeOf(id uint64) ModuleType {
	var name [9]byte
	for i := range name {
		name[i] = moduleAlphabet[id>>(58-6*i)&63]
	}
	return ModuleType{string(name[:]), int(id & 1023)}
}

// id is the inverse of moduleTypeOf. It panics if t has no ID.
func (t ModuleType) id() (id uint64) {
	for i := range len(t.Name) {
		id = id<<6 | uint64(strings.IndexByte(moduleAlphabet, t.Name[i]))
	}
	if id = id<<10 | uint64(t.Version); moduleTypeOf(id) != t {
		panic("rdb: invalid module type " + t.Name)
	}
	return id
}

// ModulePayload returns the payload of a module value whose fields are written by write.
func ModulePayload(m *workmem.Meter, t ModuleType, write func(ModuleWriter)) []byte {
	w := newWriter(m, formModule)
	w.module(t, write)
	return w.end(Version)
}

// Module writes a module value whose fields are written by write.
func (f *File) Module(k Key, t ModuleType, write func(ModuleWriter)) {
	f.key(k, formModule)
	f.w.module(t, write)
}

func (w *writer) module(t ModuleType, write func(ModuleWriter)) {
	w.length(t.id())
	write(ModuleWriter{w})
	w.length(moduleEnd)
}

// ModuleWriter writes the fields of a module value. After an error, it discards them.
type ModuleWriter struct{ w *writer }

// Uint writes an integer. Redis uses this field for signed integers too.
func (m ModuleWriter) Uint(n uint64) {
	if m.begin(moduleUnsigned) {
		m.w.length(n)
	}
}

// Float writes a 32-bit floating-point number.
func (m ModuleWriter) Float(f float32) {
	if m.begin(moduleFloat) {
		m.w.b = binary.LittleEndian.AppendUint32(m.w.b, math.Float32bits(f))
	}
}

// Double writes a 64-bit floating-point number.
func (m ModuleWriter) Double(f float64) {
	if m.begin(moduleDouble) {
		m.w.b = binary.LittleEndian.AppendUint64(m.w.b, math.Float64bits(f))
	}
}

// Bytes writes a string.
func (m ModuleWriter) Bytes(s []byte) {
	if m.begin(moduleString) {
		m.w.string(s)
	}
}

func (m ModuleWriter) begin(opcode uint64) bool {
	if !m.w.more() || !m.w.reserve(0) {
		return false
	}
	m.w.length(opcode)
	return true
}

// ModuleValue is a module value whose fields have not been read.
type ModuleValue struct {
	ModuleType
	fields    []byte
	unlimited bool // from DecodeUnlimited
}

func (r *reader) module(o *Object) {
	o.Kind, o.Module.ModuleType = Module, moduleTypeOf(r.length())
	o.Module.fields, o.Module.unlimited = r.take(uint64(len(r.rest))), r.parts != nil && r.parts.perPart == math.MaxInt
}

// Reader returns a reader of the fields. It reserves the memory of decompressed strings on m, which may be nil.
func (v *ModuleValue) Reader(m *workmem.Meter) ModuleReader {
	if v.unlimited { // the text of a document can be six times its size, and a filter can have gigabytes
		return ModuleReader{&reader{rest: v.fields, budget: math.MaxInt, memory: m}, math.MaxInt}
	}
	return ModuleReader{&reader{rest: v.fields, budget: partBudget, memory: m}, MaxValue}
}

// ModuleReader reads the fields of a module value, which are untrusted. Once a field is missing or of another
// kind, all results are zero.
type ModuleReader struct {
	r         *reader
	maxString uint64
}

// Uint reads an integer.
func (m ModuleReader) Uint() uint64 {
	m.r.failIf(m.r.length() != moduleUnsigned)
	return m.r.length()
}

// Float reads a 32-bit floating-point number.
func (m ModuleReader) Float() float32 {
	m.r.failIf(m.r.length() != moduleFloat)
	return math.Float32frombits(uint32(m.r.littleEndian(4)))
}

// Double reads a 64-bit floating-point number.
func (m ModuleReader) Double() float64 {
	m.r.failIf(m.r.length() != moduleDouble)
	return math.Float64frombits(uint64(m.r.littleEndian(8)))
}

// Bytes reads a string, which may alias the payload.
func (m ModuleReader) Bytes() []byte {
	m.r.failIf(m.r.length() != moduleString)
	return m.r.stringUpTo(m.maxString)
}

// OK reports whether all fields so far were valid.
func (m ModuleReader) OK() bool { return !m.r.bad }

// End reports whether all fields were valid, and none remains.
func (m ModuleReader) End() bool { return m.r.length() == moduleEnd && m.OK() && len(m.r.rest) == 0 }

// isReadable reports whether a Reader accepts the encoding version of a supported type.
func (t ModuleType) isReadable() bool {
	switch t.Name {
	case "ReJSON-RL":
		return t.Version <= 4 && t.Version != 1
	case "trietype0":
		return t.Version <= 2
	case "MBbloom--": // no release has written version 0
		return 1 <= t.Version && t.Version <= 4
	case "MBbloomCF": // older filters have another hash function, and would not find their items
		return t.Version == 4
	case "CMSk-TYPE", "TopK-TYPE", "TDIS-TYPE":
		return t.Version == 0
	}
	return true
}

// moduleContent reads the value of a key that is a module value.
func (r *Reader) moduleContent(limit int) {
	s, rec := &r.s, &r.record
	start := s.offset()
	id := s.length()
	t := moduleTypeOf(id)
	if rec.Module = t.Name; !slices.Contains(r.modules, t.Name) || !t.isReadable() {
		if rec.What, rec.Why = Foreign, "a value of the module type "+t.Name; slices.Contains(r.modules, t.Name) {
			rec.Why += fmt.Sprintf(" in encoding version %d, which is not supported", t.Version)
		}
		s.skipModule()
		return
	}
	s.capture(appendLength(append(r.value[:0], formModule), id), limit-footerSize)
	s.skipModule()
	r.value, rec.Size = s.endCapture(), 1+s.offset()-start+footerSize
}
