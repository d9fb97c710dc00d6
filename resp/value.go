package resp

import "bytes"

// Kind is the first byte of a reply on the wire.
type Kind byte

// Reply kinds. RESP2's null bulk string and null array are both read as KindNull.
const (
	KindSimple    Kind = '+'
	KindError     Kind = '-'
	KindInt       Kind = ':'
	KindBulk      Kind = '$'
	KindArray     Kind = '*'
	KindNull      Kind = '_'
	KindDouble    Kind = ','
	KindBool      Kind = '#'
	KindBigNumber Kind = '('
	KindBulkError Kind = '!'
	KindVerbatim  Kind = '='
	KindMap       Kind = '%'
	KindSet       Kind = '~'
	KindPush      Kind = '>'
)

// Value is a decoded reply.
type Value struct {
	Kind Kind
	// Str is the text of a simple string, error (without "-"), bulk string, verbatim string
	// (without the format), big number or double.
	Str []byte
	// Format is the format of a verbatim string, such as "txt".
	Format string
	Int    int64   // value of an integer; 1 or 0 for a boolean
	Double float64 // value of a double
	// Elems holds the elements of an array, set or push. For a map, keys and values alternate.
	Elems []Value
}

// IsNull reports whether v is a null of either protocol.
func (v Value) IsNull() bool { return v.Kind == KindNull }

// Err returns v as an Error if it is an error reply, and nil otherwise.
func (v Value) Err() error {
	if v.Kind == KindError || v.Kind == KindBulkError {
		return Error(v.Str)
	}
	return nil
}

// Text returns v.Str as a string.
func (v Value) Text() string { return string(v.Str) }

// Lookup returns the value for key in a map, or in RESP2's flat array of pairs.
func (v Value) Lookup(key string) (Value, bool) {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if string(v.Elems[i].Str) == key {
			return v.Elems[i+1], true
		}
	}
	return Value{}, false
}

// Append appends the wire form of v to b. Nulls are encoded as in RESP3.
func (v Value) Append(b []byte) []byte {
	w := Writer{buf: b, proto: 3}
	v.write(&w)
	return w.buf
}

func (v Value) write(w *Writer) {
	switch v.Kind {
	case KindInt:
		w.Int(v.Int)
	case KindNull:
		w.Null()
	case KindBool:
		w.Bool(v.Int != 0)
	case KindBulk, KindBulkError:
		w.header(byte(v.Kind), int64(len(v.Str)))
		w.Raw(v.Str)
		w.Raw([]byte("\r\n"))
	case KindVerbatim:
		w.Verbatim(v.Format, string(v.Str))
	case KindArray, KindSet, KindPush, KindMap:
		n := len(v.Elems)
		if v.Kind == KindMap {
			n /= 2
		}
		w.header(byte(v.Kind), int64(n))
		for i := range v.Elems {
			v.Elems[i].write(w)
		}
	default: // simple string, error, double or big number
		w.buf = append(w.buf, byte(v.Kind))
		w.Raw(v.Str)
		w.Raw([]byte("\r\n"))
	}
}

// isBigNumber reports whether text is a decimal integer of any size.
func isBigNumber(text []byte) bool {
	digits := bytes.TrimPrefix(text, []byte("-"))
	return len(digits) > 0 && !bytes.ContainsFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
}
