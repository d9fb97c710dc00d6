package lua

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/lua/syntax"
)

// FormatNumber formats n as tostring does, like C's %.14g.
func FormatNumber(n float64) string {
	const whole = 1e14 // larger numbers use an exponent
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

// ParseNumber converts a string to a number as Lua does: C's strtod, allowing surrounding spaces.
func ParseNumber(s string) (n float64, ok bool) { return syntax.ParseNumber(s) }

// Pow returns x^y, with the same result on every architecture.
func Pow(x, y float64) float64 { return libm.Pow(x, y) }

// ToString returns the text of a string or number. ok is false for other types.
func (v Value) ToString() (s string, ok bool) {
	if n, is := v.Number(); is {
		return FormatNumber(n), true
	}
	return v.Text()
}

// ToNumber returns the value of a number or numeric string. ok is false otherwise.
func (v Value) ToNumber() (n float64, ok bool) {
	if s, is := v.Text(); is {
		return ParseNumber(s)
	}
	return v.Number()
}
