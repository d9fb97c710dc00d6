package rdb

import (
	"encoding/binary"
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

// moduleContent reads the value of a key that is a module value.
func (r *Reader) moduleContent(limit int) {
	s, rec := &r.s, &r.record
	start := s.offset()
	id := s.length()
	if rec.Module = moduleTypeOf(id).Name; !slices.Contains(r.modules, rec.Module) {
		rec.What, rec.Why = Foreign, "a value of the module type "+rec.Module
		s.skipModule()
		return
	}
	s.capture(appendLength(append(r.value[:0], formModule), id), limit-footerSize)
	s.skipModule()
	r.value, rec.Size = s.endCapture(), 1+s.offset()-start+footerSize
}

// AuxIndexes is the name of the module type whose auxiliary data holds the definitions of search indexes. A Reader
// returns that data as an auxiliary field of this name; see ModuleAux.
const AuxIndexes = "ft_index0"

// moduleAux reads the auxiliary data of a module type.
func (r *Reader) moduleAux() {
	const maxIndexesSize = 64 << 20
	s, rec := &r.s, &r.record
	id, limit := s.length(), 0
	name := moduleTypeOf(id).Name
	if name == AuxIndexes {
		limit = maxIndexesSize
	}
	start := s.offset()
	s.capture(appendLength(r.value[:0], id), limit)
	nonzero := s.skipModule()
	r.value = s.endCapture()
	switch {
	case nonzero <= 1: // a module that is loaded but unused writes only when the record loads, and counts of 0
	case s.offset()-start+footerSize < int64(limit):
		rec.What, rec.Key, rec.Value = Aux, []byte(name), r.value
	default:
		rec.What, rec.Why = Foreign, "auxiliary data of module type "+name
	}
}

// ModuleAux interprets the value of the auxiliary field AuxIndexes. Its first field says when Redis loads it.
func ModuleAux(value []byte) ModuleValue {
	var o Object
	(&reader{rest: value}).module(&o)
	return o.Module
}
