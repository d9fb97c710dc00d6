package config

import (
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
)

// Secret is a string that is redacted when printed or logged.
type Secret string

// String returns a placeholder instead of the value.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "(set)"
}

// LogValue implements slog.LogValuer.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// Bytes is a size parsed with Redis's units: k, m and g are powers of 1000; kb, mb and gb are
// powers of 1024.
type Bytes int64

var units = []struct {
	suffix string
	factor int64
}{
	{"kb", 1 << 10}, {"mb", 1 << 20}, {"gb", 1 << 30},
	{"k", 1e3}, {"m", 1e6}, {"g", 1e9}, {"b", 1}, {"", 1},
}

// UnmarshalText parses a number with an optional, case-insensitive unit. A number without a unit
// may use exponent notation.
func (b *Bytes) UnmarshalText(text []byte) error {
	lower := canonicalInt(strings.ToLower(string(text)))
	for _, u := range units {
		digits, ok := strings.CutSuffix(lower, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || int64(n) > math.MaxInt64/u.factor {
			break
		}
		*b = Bytes(int64(n) * u.factor)
		return nil
	}
	return fmt.Errorf("%q is not a size: write a number, with or without a unit (b, k, kb, m, mb, g or gb)", text)
}
