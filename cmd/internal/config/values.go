package config

import (
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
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

// Bytes is a size parsed with Redis's units: k, m, g and t are powers of 1000; kb, mb, gb and tb
// are powers of 1024. Kubernetes's Gi and the standard GiB are accepted too.
type Bytes int64

var sizePattern = regexp.MustCompile(`^([0-9]{1,20}(?:\.[0-9]{1,20})?)[ \t]*(?:([kmgt])(b|i|ib)?|b)?$`)

// UnmarshalText parses a number with an optional, case-insensitive unit. A number with a unit may
// have a fraction, which is rounded down to bytes. A number without a unit may use exponent
// notation.
func (b *Bytes) UnmarshalText(text []byte) error {
	if m := sizePattern.FindStringSubmatch(canonicalInt(strings.ToLower(string(text)))); m != nil {
		n, _ := new(big.Rat).SetString(m[1]) // the pattern admits only valid numbers
		base := big.NewRat(1000, 1)
		if m[3] != "" {
			base = big.NewRat(1024, 1)
		}
		for range strings.Index(" kmgt", m[2]) {
			n.Mul(n, base)
		}
		// A fraction of a byte must not become 0, which often means unlimited.
		if whole := new(big.Int).Quo(n.Num(), n.Denom()); whole.IsInt64() && (n.IsInt() || m[2] != "" && whole.Sign() > 0) {
			*b = Bytes(whole.Int64())
			return nil
		}
	}
	return fmt.Errorf("%q is not a size: write a number, with or without a unit, such as 512mb, 1.5gb or 2Gi", text)
}

// plainSize rewrites a size as a number of bytes. It returns any other text unchanged.
func plainSize(text string) string {
	var n Bytes
	if n.UnmarshalText([]byte(text)) != nil {
		return text
	}
	return strconv.FormatInt(int64(n), 10)
}

// plainSizes applies plainSize to the words of text that have a unit that Redis lacks.
func plainSizes(text string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if _, err := settings.ParseSize(word, 0, math.MaxInt64); err != nil {
			words[i] = plainSize(word)
		}
	}
	return strings.Join(words, " ")
}
