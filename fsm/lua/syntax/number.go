package syntax

import (
	"math"
	"strconv"
	"strings"
)

// ParseNumber parses a number as Lua 5.1 does with C's strtod: decimal, hexadecimal, inf or nan,
// with optional surrounding spaces. It stops at a NUL.
func ParseNumber(s string) (n float64, ok bool) {
	if n, ok := parseDigits(s); ok {
		return n, true
	}
	s, _, _ = strings.Cut(s, "\x00")
	s = strings.Trim(s, " \t\n\v\f\r")
	digits := strings.TrimLeft(s, "+-")
	if len(s)-len(digits) > 1 || digits == "" {
		return 0, false
	}
	switch {
	case digits[0]|0x20 == 'i':
		n, ok = math.Inf(1), strings.EqualFold(digits, "inf") || strings.EqualFold(digits, "infinity")
	case digits[0]|0x20 == 'n':
		n, ok = math.Float64frombits(0x7ff8000000000000), isNaN(digits)
	case len(digits) > 1 && digits[0] == '0' && digits[1]|0x20 == 'x':
		if ok = isNumeral(digits[2:], 'p', isHex); ok && strings.IndexByte(digits, 'p') < 0 && strings.IndexByte(digits, 'P') < 0 {
			digits += "p0" // Go requires an exponent
		}
		n, _ = strconv.ParseFloat(digits, 64)
	default:
		ok = isNumeral(digits, 'e', isDigit)
		n, _ = strconv.ParseFloat(digits, 64) // ±Inf on overflow
	}
	if !ok {
		return 0, false
	}
	if s[0] == '-' {
		n = -n
	}
	return n, true
}

// parseDigits is the fast path for plain digits with an optional point.
func parseDigits(s string) (n float64, ok bool) {
	if s == "" || len(s) > len(powers) {
		return 0, false
	}
	digits, point := uint64(0), len(s)-1
	for i := range len(s) {
		c := s[i] - '0'
		if c <= 9 {
			digits = digits*10 + uint64(c)
		} else if s[i] == '.' && point == len(s)-1 && len(s) > 1 {
			point = i
		} else {
			return 0, false
		}
	}
	// Both operands are exact, so the quotient is correctly rounded.
	return float64(digits) / powers[len(s)-1-point], digits <= 1<<53
}

var powers = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

func isHex(c byte) bool { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f' }

// isNaN reports whether s is "nan", optionally followed by alphanumerics in parentheses.
func isNaN(s string) bool {
	if len(s) < 3 || !strings.EqualFold(s[:3], "nan") {
		return false
	}
	if s = s[3:]; s == "" {
		return true
	}
	inner := strings.TrimSuffix(strings.TrimPrefix(s, "("), ")")
	if len(inner) != len(s)-2 {
		return false
	}
	for i := range len(inner) {
		if !isLetter(inner[i]) && !isDigit(inner[i]) {
			return false
		}
	}
	return true
}

// isNumeral reports whether s consists of digits with an optional point and exponent.
func isNumeral(s string, exponent byte, digit func(byte) bool) bool {
	i, digits, points := 0, 0, 0
	for ; i < len(s) && (digit(s[i]) || s[i] == '.'); i++ {
		if s[i] == '.' {
			points++
		} else {
			digits++
		}
	}
	if digits == 0 || points > 1 {
		return false
	}
	if i == len(s) {
		return true
	}
	if s[i]|0x20 != exponent {
		return false
	}
	if i++; i < len(s) && (s[i] == '+' || s[i] == '-') {
		i++
	}
	from := i
	for i < len(s) && isDigit(s[i]) {
		i++
	}
	return i > from && i == len(s)
}
