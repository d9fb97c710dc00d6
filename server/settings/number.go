package settings

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp/decimal"
)

// parseBytes parses a size with an optional Redis unit. See redis/src/util.c:memtoull.
func parseBytes(text string) (int64, bool) {
	text = strings.ToLower(text)
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	unit, ok := map[string]int64{
		"": 1, "b": 1, "k": 1e3, "kb": 1 << 10, "m": 1e6, "mb": 1 << 20, "g": 1e9, "gb": 1 << 30,
	}[text[digits:]]
	n, err := strconv.ParseInt(text[:digits], 10, 64)
	if !ok || err != nil || n > math.MaxInt64/unit {
		return 0, false
	}
	return n * unit, true
}

// parseNumber parses an integer in the range [lo, hi]. Errors match Redis's.
func parseNumber(value string, lo, hi int64) (int64, error) {
	n, ok := decimal.ParseInt([]byte(value))
	if !ok {
		return 0, fmt.Errorf("argument couldn't be parsed into an integer")
	}
	return within(n, lo, hi)
}

// ParseSize parses a byte count in the range [lo, hi], with an optional unit. Errors match Redis's.
func ParseSize(value string, lo, hi int64) (int64, error) {
	n, ok := parseBytes(value)
	if value == "" { // as in Redis
		n, ok = 0, true
	}
	if !ok {
		return 0, fmt.Errorf("argument must be a memory value")
	}
	return within(n, lo, hi)
}

func within(n, lo, hi int64) (int64, error) {
	if n < lo || n > hi {
		return 0, fmt.Errorf("argument must be between %d and %d inclusive", lo, hi)
	}
	return n, nil
}
