// Package decimal parses and formats numbers exactly as Redis does.
package decimal

import "math"

// ParseInt parses a signed integer as strictly as Redis: no plus sign, spaces, leading zeros or
// "-0". If ok is false, n is 0. Source: redis/src/util.c:string2ll.
func ParseInt(text []byte) (n int64, ok bool) {
	digits, negative := text, len(text) > 1 && text[0] == '-'
	if negative {
		digits = text[1:]
	}
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '0' && len(text) > 1 {
		return 0, false
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	if n < 0 && (!negative || n != math.MinInt64) {
		return 0, false // 19 digits fit in a uint64 but may overflow an int64
	}
	if negative {
		return -n, true
	}
	return n, true
}
