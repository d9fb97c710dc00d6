package expr

import (
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values. Missing stands for a property that a document lacks.
const (
	Missing Kind = iota
	Null
	Number
	String
	List
	// Map is an entry of the reducer COLLECT. Its List holds names and values in turn.
	Map
	// JSON is Text that a reply may expand. It occurs only inside a Map, so it is never an operand.
	JSON
)

// A Value is an immutable operand or result. Only the field of its Kind is set.
type Value struct {
	Kind   Kind
	Number float64
	Text   string
	List   []Value
}

// NumberValue returns a Value of kind Number.
func NumberValue(f float64) Value { return Value{Kind: Number, Number: f} }

// StringValue returns a Value of kind String.
func StringValue(s string) Value { return Value{Kind: String, Text: s} }

// ListValue returns a Value of kind List.
func ListValue(list []Value) Value { return Value{Kind: List, List: list} }

// NullValue returns the Value of kind Null.
func NullValue() Value { return Value{Kind: Null} }

func boolValue(b bool) Value {
	if b {
		return NumberValue(1)
	}
	return NumberValue(0)
}

// True reports whether v is a number other than 0, or a string or list that is not empty.
func (v Value) True() bool { return v.Number != 0 || v.Text != "" || len(v.List) > 0 }

// Float returns the number that v is or spells. As in Redis, the empty string spells 0.
func (v Value) Float() (f float64, ok bool) {
	if v.Kind != String {
		return v.Number, v.Kind == Number
	}
	f, n, outOfRange := cfloat.Strtod(v.Text)
	return f, n == len(v.Text) && !outOfRange
}

// String returns a string or a number as replies show it, and "" for any other kind.
func (v Value) String() string {
	switch f := v.Number; {
	case v.Kind != Number:
		return v.Text
	case math.IsNaN(f):
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case f == math.Trunc(f) && math.Abs(f) < 1<<63:
		return strconv.FormatInt(int64(f), 10)
	default:
		return strconv.FormatFloat(f, 'g', 12, 64)
	}
}

// Size estimates the memory of v in bytes.
func (v Value) Size() int {
	const header = 56
	n := header + len(v.Text)
	for _, element := range v.List {
		n += element.Size()
	}
	return n
}

// order compares two operands. Null precedes all else, and a list counts as its first element. ok is false if one
// operand is a number and the other does not spell one.
func order(a, b Value) (c int, ok bool) {
	switch {
	case a.Kind == Null || b.Kind == Null:
		return int(min(a.Kind, Number)) - int(min(b.Kind, Number)), true
	case a.Kind == List && b.Kind == List:
		if len(a.List) == 0 || len(b.List) == 0 {
			return len(a.List) - len(b.List), true
		}
		return order(a.List[0], b.List[0])
	case a.Kind != Number && b.Kind != Number:
		return strings.Compare(a.Text, b.Text), true
	}
	x, okA := a.Float()
	y, okB := b.Float()
	switch {
	case x < y:
		c = -1
	case x > y:
		c = 1
	}
	return c, okA && okB
}

func areEqual(a, b Value) bool {
	c, ok := order(a, b)
	return ok && c == 0
}
