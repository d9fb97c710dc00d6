// Package cfloat parses and formats floating-point numbers as Redis does with the C library on x86. Its results are
// the same on every CPU.
package cfloat

import (
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// ParseDouble parses a floating-point argument. It rejects surrounding spaces, NaN, overflow and
// underflow to 0. Source: redis/src/util.c:string2d.
func ParseDouble(arg []byte) (float64, error) { return ParseDoubleOr(arg, resp.ErrNotFloat) }

// ParseDoubleOr is like ParseDouble but returns errInvalid on failure.
func ParseDoubleOr(arg []byte, errInvalid resp.Error) (float64, error) {
	if f, ok := parseShortDigits(arg); ok {
		return f, nil
	}
	f, n, outOfRange := Strtod(string(arg))
	if len(arg) == 0 || IsSpace(arg[0]) || n != len(arg) || outOfRange || math.IsNaN(f) {
		return 0, errInvalid
	}
	return f, nil
}

// parseShortDigits is the fast path for short unsigned integers, which convert exactly.
func parseShortDigits(arg []byte) (f float64, ok bool) {
	const maxDigits = 15 // any 15-digit integer is below 2^53
	if len(arg) == 0 || len(arg) > maxDigits {
		return 0, false
	}
	n := int64(0)
	for _, c := range arg {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return float64(n), true
}

// Strtod parses a prefix of s like C's strtod: optional spaces, then a decimal or hexadecimal
// number, inf or nan. n is the number of bytes consumed, or 0 if there is no number. outOfRange
// reports overflow, or underflow to 0.
func Strtod(s string) (f float64, n int, outOfRange bool) {
	at := 0
	for at < len(s) && IsSpace(s[at]) {
		at++
	}
	start := at
	if at < len(s) && (s[at] == '-' || s[at] == '+') {
		at++
	}
	if f, n := namedDouble(s[at:]); n > 0 {
		if s[start] == '-' {
			f = -f
		}
		return f, at + n, false
	}
	base, expMark := 10, byte('e')
	if len(s) > at+1 && s[at] == '0' && s[at+1]|0x20 == 'x' {
		if digits, _, _ := mantissa(s[at+2:], 16); digits > 0 {
			base, expMark, at = 16, 'p', at+2
		}
	}
	digits, zero, end := mantissa(s[at:], base)
	if digits == 0 {
		return 0, 0, false
	}
	end += at
	exp := exponent(s[end:], expMark)
	text := s[start : end+exp]
	if base == 16 && exp == 0 {
		text += "p0" // Go requires an exponent
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, end + exp, err != nil || f == 0 && !zero
}

// IsSpace is C's isspace.
func IsSpace(c byte) bool { return c == ' ' || '\t' <= c && c <= '\r' }

// namedDouble parses inf, infinity and nan.
func namedDouble(s string) (f float64, n int) {
	if len(s) == 0 || s[0]|0x20 != 'i' && s[0]|0x20 != 'n' {
		return 0, 0
	}
	for _, name := range []string{"infinity", "inf", "nan"} {
		if len(s) < len(name) || !strings.EqualFold(s[:len(name)], name) {
			continue
		}
		if name != "nan" {
			return math.Inf(1), len(name)
		}
		return math.NaN(), len(name)
	}
	return 0, 0
}

// mantissa scans leading digits with an optional point. It returns the digit count, whether all
// digits are 0, and the end offset.
func mantissa(s string, base int) (digits int, zero bool, end int) {
	zero, point := true, false
	for ; end < len(s); end++ {
		switch c := s[end]; {
		case isDigit(c, base):
			digits++
			zero = zero && c == '0'
		case c == '.' && !point:
			point = true
		default:
			return digits, zero, end
		}
	}
	return digits, zero, end
}

// exponent returns the length of the exponent at the start of s, or 0.
func exponent(s string, mark byte) int {
	if len(s) == 0 || s[0]|0x20 != mark {
		return 0
	}
	at := 1
	if at < len(s) && (s[at] == '-' || s[at] == '+') {
		at++
	}
	first := at
	for at < len(s) && isDigit(s[at], 10) {
		at++
	}
	if at == first {
		return 0
	}
	return at
}
