package lua

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua/libm"
	"github.com/raftkv/raftkv/fsm/lua/syntax"
)

// FormatNumber writes a number as tostring does: %.14g of C.
func FormatNumber(n float64) string {
	const whole = 1e14 // from here on numbers have an exponent
	if i := int64(n); float64(i) == n && -whole < n && n < whole && (i != 0 || !math.Signbit(n)) {
		return strconv.FormatInt(i, 10)
	}
	switch {
	case n != n && math.Signbit(n):
		return "-nan"
	case n != n:
		return "nan"
	case n > math.MaxFloat64:
		return "inf"
	case n < -math.MaxFloat64:
		return "-inf"
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

// ParseNumber reads a number as Lua converts strings: C's strtod with spaces around it.
func ParseNumber(s string) (n float64, ok bool) { return syntax.ParseNumber(s) }

// Pow returns x^y, the same on every machine.
func Pow(x, y float64) float64 { return libm.Pow(x, y) }

// ToString returns a string, or a number as one. ok is false for other types.
func (v Value) ToString() (s string, ok bool) {
	if n, is := v.Number(); is {
		return FormatNumber(n), true
	}
	return v.Text()
}

// ToNumber returns a number, or a string that is one. ok is false for everything else.
func (v Value) ToNumber() (n float64, ok bool) {
	if s, is := v.Text(); is {
		return ParseNumber(s)
	}
	return v.Number()
}
