// Package lua is a deterministic Lua 5.1 interpreter that matches Redis. Replicas that run the same
// script with the same arguments get the same results, including table order, and hit limits at the
// same instruction. It knows nothing about commands or keys. See DESIGN.md.
package lua

// Kind is the type of a Value.
type Kind uint8

// The types of Lua 5.1.
const (
	Nil Kind = iota
	Boolean
	Number
	String
	TableKind
	FunctionKind
	Thread
	Userdata
)

// String returns the name reported by type().
func (k Kind) String() string {
	return [...]string{"nil", "boolean", "number", "string", "table", "function", "thread", "userdata"}[k]
}

// Value is a Lua value. The zero Value is nil. Compare values with Equal, not ==, because equal
// strings may be different objects.
type Value struct {
	ref *object // nil for Lua's nil; a shared marker object for numbers and booleans
	num float64
}

// object is the heap data that a Value points to. Only hash and seen are mutable.
type object struct {
	kind   Kind
	shared bool   // shared between States and never written
	seen   uint16 // stamp of the last live-memory traversal that reached the object
	hash   uint32 // hash of a string (0 until needed), or the ID of any other object
	text   string
	table  *Table
	fn     *Function
	co     *coroutine
}

var (
	numberMark = object{kind: Number, shared: true}
	trueMark   = object{kind: Boolean, shared: true}
	falseMark  = object{kind: Boolean, shared: true}
	nullMark   = object{kind: Userdata, shared: true}
)

// True and False are the booleans. Null is the light userdata that cjson uses for null.
var (
	True  = Value{ref: &trueMark}
	False = Value{ref: &falseMark}
	Null  = Value{ref: &nullMark}
)

// NumberOf returns n as a Value.
func NumberOf(n float64) Value { return Value{&numberMark, n} }

// StringOf returns s as a Value without charging for it.
func StringOf(s string) Value { return Value{ref: &object{kind: String, text: s}} }

// BooleanOf returns b as a Value.
func BooleanOf(b bool) Value {
	if b {
		return True
	}
	return False
}

// TableOf returns t as a Value.
func TableOf(t *Table) Value { return Value{ref: &t.self} }

// Kind returns the value's type.
func (v Value) Kind() Kind {
	if v.ref == nil {
		return Nil
	}
	return v.ref.kind
}

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.ref == nil }

// Truth reports whether v is neither nil nor false.
func (v Value) Truth() bool { return v.ref != nil && v.ref != &falseMark }

// Number returns the value of a number without conversion. ok is false for other types.
func (v Value) Number() (n float64, ok bool) { return v.num, v.ref == &numberMark }

// Text returns the value of a string without conversion. ok is false for other types.
func (v Value) Text() (s string, ok bool) {
	if v.ref == nil || v.ref.kind != String {
		return "", false
	}
	return v.ref.text, true
}

// Table returns v as a table, or nil for other types.
func (v Value) Table() *Table {
	if v.ref == nil {
		return nil
	}
	return v.ref.table
}

// Function returns v as a function, or nil for other types.
func (v Value) Function() *Function {
	if v.ref == nil {
		return nil
	}
	return v.ref.fn
}

// Equal implements Lua's raw equality.
func (v Value) Equal(o Value) bool {
	if v.ref == o.ref {
		return v.ref != &numberMark || v.num == o.num
	}
	return v.ref != nil && o.ref != nil && v.ref.kind == String && o.ref.kind == String && v.ref.text == o.ref.text
}
