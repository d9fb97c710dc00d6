// Package document holds JSON documents as immutable values. An edit returns a new value that shares all but one
// path with the old value. The package converts values to and from JSON text, snapshot parts and the edits of a
// slot move, and reads CBOR. It knows nothing about keys or commands. See DESIGN.md.
package document

import (
	"bytes"
	"encoding/binary"
	"math"
)

// MaxDepth is how many arrays and objects may enclose each other. As in Redis, the 128th is an error.
const MaxDepth = 127

// Holder is implemented by the keyspace's value for a document.
type Holder interface {
	// Root returns the document. A small document may alias its key's record, so the result and all its
	// descendants are valid only as long as the Holder.
	Root() Value
}

// Value is a JSON value. It is safe for concurrent use. The zero Value is invalid.
type Value struct {
	data []byte // the packed form, if tree is nil
	tree *tree
}

// Kind is the type of a Value.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	Bool
	Integer // from math.MinInt64 to math.MaxUint64
	Float   // always finite
	String
	Array
	Object
)

// NewBool returns true or false.
func NewBool(b bool) Value { return Value{data: appendBool(nil, b)} }

// NewNull returns null.
func NewNull() Value { return Value{data: []byte{tagNull}} }

// NewInt returns an Integer.
func NewInt(n int64) Value { return Value{data: appendInt(nil, n)} }

// NewUint returns an Integer.
func NewUint(n uint64) Value { return Value{data: appendUint(nil, n)} }

// NewFloat returns a Float. f must be finite.
func NewFloat(f float64) Value { return Value{data: appendFloat(nil, f)} }

// NewString returns a String with the concatenation of parts.
func NewString(parts ...[]byte) Value { return Value{data: appendString(nil, parts...)} }

// NewArray returns an empty Array.
func NewArray() Value { return Value{data: appendHeader(nil, tagArray, 0, 0)} }

// NewObject returns an empty Object.
func NewObject() Value { return Value{data: appendHeader(nil, tagObject, 0, 0)} }

// Kind returns the type of v.
func (v Value) Kind() Kind {
	switch {
	case v.tree == nil:
		return tags[v.data[0]].kind
	case v.tree.layout == indexedMembers:
		return Object
	}
	return Array
}

// IsNumber reports whether v is an Integer or a Float.
func (v Value) IsNumber() bool { return v.Kind() == Integer || v.Kind() == Float }

// IsContainer reports whether v is an Array or an Object.
func (v Value) IsContainer() bool { return v.Kind() >= Array }

// Bool reports whether v is true.
func (v Value) Bool() bool { return v.tree == nil && v.data[0] == tagTrue }

// Int returns the value of an Integer. ok is false for other kinds, and above math.MaxInt64.
func (v Value) Int() (n int64, ok bool) {
	switch {
	case v.Kind() != Integer || v.data[0] == tagUint:
		return 0, false
	case v.data[0] == tagInt:
		n, _ = binary.Varint(v.data[1:])
		return n, true
	}
	return int64(v.data[0] - tagSmallInt), true
}

// Uint returns the value of an Integer. ok is false for other kinds, and below 0.
func (v Value) Uint() (n uint64, ok bool) {
	if v.tree == nil && v.data[0] == tagUint {
		return binary.LittleEndian.Uint64(v.data[1:]), true
	}
	i, ok := v.Int()
	return uint64(i), ok && i >= 0
}

// Float returns the value of a number, or 0 for other kinds.
func (v Value) Float() float64 {
	if v.tree != nil {
		return 0
	}
	switch tag := v.data[0]; {
	case tag == tagFloat32:
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(v.data[1:])))
	case tag == tagFloat64:
		return math.Float64frombits(binary.LittleEndian.Uint64(v.data[1:]))
	case tag == tagUint:
		return float64(binary.LittleEndian.Uint64(v.data[1:]))
	case tags[tag].kind == Float:
		return decimalOf(v.data).float()
	}
	n, _ := v.Int()
	return float64(n)
}

// Text returns the UTF-8 bytes of a String, which must not be modified, or nil for other kinds.
func (v Value) Text() []byte {
	if v.Kind() != String {
		return nil
	}
	return textOf(v.data)
}

// Len returns the number of elements or members, or 0 for other kinds.
func (v Value) Len() int {
	switch {
	case v.tree != nil:
		return v.tree.root.count
	case v.IsContainer():
		return int(binary.LittleEndian.Uint16(v.data[3:]))
	}
	return 0
}

// Size estimates the memory of v in bytes, in constant time. It does not depend on the boundaries of tree nodes.
func (v Value) Size() int {
	if v.tree != nil {
		return treeOverhead + v.tree.root.size
	}
	return len(v.data)
}

// Index returns an element of an Array. ok is false for other kinds, and if i is out of range.
func (v Value) Index(i int) (element Value, ok bool) {
	switch {
	case v.Kind() != Array || i < 0 || i >= v.Len():
		return Value{}, false
	case v.tree != nil:
		return v.tree.at(i).value, true
	}
	r := v.body()
	r.skip(i)
	return r.take(), true
}

// Member returns a member of an Object. ok is false for other kinds, and if the name is absent.
func (v Value) Member(name []byte) (member Value, ok bool) {
	if v.Kind() != Object {
		return Value{}, false
	}
	_, e, ok := v.find(name)
	return e.value, ok
}

// find returns a member of an Object and its rank in storage order. If the name is absent, rank is where it
// belongs.
func (v Value) find(name []byte) (rank int, e entry, ok bool) {
	if v.tree != nil {
		return v.tree.find(name)
	}
	for r := v.body(); len(r.data) > 0; rank++ {
		if n, value := r.take(), r.take(); bytes.Equal(textOf(n.data), name) {
			return rank, entry{name: n, value: value}, true
		}
	}
	return rank, entry{}, false
}

// Packed returns the buffer that holds v. ok is false if v is not a single buffer.
func (v Value) Packed() (data []byte, ok bool) { return v.data, v.tree == nil }

// FromPacked returns a Value that aliases a result of Packed.
func FromPacked(data []byte) Value { return Value{data: data} }

// body returns the entries of a packed container.
func (v Value) body() run { return run{data: v.data[headerSize:]} }

// external reports whether a container holds v by reference.
func (v Value) external() bool { return v.tree != nil || len(v.data) > maxPacked }
