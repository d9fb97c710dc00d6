package command

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Is reports whether arg equals word, ignoring case. word must be in upper case. Like Redis, which
// compares C strings, it ignores everything from the first NUL in arg.
func Is(arg []byte, word string) bool {
	for i := range len(word) {
		if i >= len(arg) || upper(arg[i]) != word[i] {
			return false
		}
	}
	return len(arg) == len(word) || arg[len(word)] == 0
}

// CutNUL truncates arg at the first NUL, as C does.
func CutNUL(arg []byte) []byte {
	arg, _, _ = bytes.Cut(arg, []byte{0})
	return arg
}

func upper(c byte) byte {
	if 'a' <= c && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}

// ParseInt parses an integer in Redis's canonical form.
func ParseInt(arg []byte) (int64, error) {
	n, ok := decimal.ParseInt(arg)
	if !ok {
		return 0, resp.ErrNotInteger
	}
	return n, nil
}

// ParseIntMin parses an integer that is at least lo. For any other input it returns errInvalid.
func ParseIntMin(arg []byte, lo int64, errInvalid resp.Error) (int64, error) {
	n, ok := decimal.ParseInt(arg)
	if !ok || n < lo {
		return 0, errInvalid
	}
	return n, nil
}

// LongDoubleArg is like cfloat.ParseLongDouble but charges v for the work.
func LongDoubleArg(v *keyspace.View, text []byte) (cfloat.LongDouble, error) {
	if len(text) > cfloat.MaxLongDoubleLen {
		return cfloat.LongDouble{}, resp.ErrNotFloat
	}
	v.Spend(cfloat.ParseLongDoubleSteps(text))
	return cfloat.ParseLongDouble(string(text))
}

// BoolInt returns 1 for true and 0 for false.
func BoolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// IndexRange is an inclusive range of indexes as given by a client. Negative indexes count from the
// end.
type IndexRange struct{ Start, Stop int64 }

// ParseRange parses the two ends of an IndexRange.
func ParseRange(start, stop []byte) (r IndexRange, err error) {
	if r.Start, err = ParseInt(start); err == nil {
		r.Stop, err = ParseInt(stop)
	}
	return r, err
}

// Within resolves r to the half-open range [from, to) in a list of n elements. It returns (0, 0) if
// the range is empty.
func (r IndexRange) Within(n int) (from, to int) {
	size := int64(n)
	if r.Start < 0 {
		r.Start = max(0, r.Start+size)
	}
	if r.Stop < 0 {
		r.Stop += size
	}
	if r.Start > r.Stop || r.Start >= size {
		return 0, 0
	}
	return int(r.Start), int(min(r.Stop, size-1)) + 1
}
