package lua

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// The expected values come from Redis 7.2.

func TestFormatNumber(t *testing.T) {
	for n, want := range map[float64]string{
		0: "0", math.Copysign(0, -1): "-0", -17: "-17", 0.1: "0.1", 1.0 / 3: "0.33333333333333", 0.0001: "0.0001", 0.00001: "1e-05",
		99999999999999: "99999999999999", 1e14: "1e+14", -1e14: "-1e+14", 99999999999999.9: "1e+14", 123456789012345: "1.2345678901234e+14",
		1 << 53: "9.007199254741e+15", 1e100: "1e+100", 5e-324: "4.9406564584125e-324", math.Inf(1): "inf", math.Inf(-1): "-inf",
	} {
		if got := FormatNumber(n); got != want {
			t.Errorf("%g: got %s, want %s", n, got, want)
		}
	}
	for _, want := range []string{"nan", "-nan"} {
		if n, _ := ParseNumber(want); FormatNumber(n) != want {
			t.Errorf("%s: got %s", want, FormatNumber(n))
		}
	}
}

func TestParseNumber(t *testing.T) {
	for s, want := range map[string]float64{
		" \t\n\v\f\r12 \t\n\v\f\r": 12, "-1.5e+2": -150, "+.5": 0.5, "5.": 5, "1e400": math.Inf(1), "1e-400": 0, "0x10": 16, "-0XfF": -255,
		"0x.8": 0.5, "0x1.8p3": 12, "0x1P-1": 0.5, "0xffffffffffffffffff": 0x1p72, "inf": math.Inf(1), "-INFinity": math.Inf(-1),
		"7\x00x": 7, "0007": 7,
	} {
		if got, ok := ParseNumber(s); !ok || got != want {
			t.Errorf("%q: got %g, %t, want %g", s, got, ok, want)
		}
	}
	for _, s := range []string{"nan", "-NaN", "nan()", " nan(1a_) "} {
		if got, ok := ParseNumber(s); !ok || got == got {
			t.Errorf("%q: got %g, %t", s, got, ok)
		}
	}
	for _, s := range []string{
		"", " ", "\x00", ".", "-", "+-1", "- 1", "1 2", "1_0", "1e", "1e+", "1p3", "0x", "0x.", "0xg", "0x1p", "0x_1", "0b1", "0o7",
		"infi", "nan(", "nan(-)", "nanx", "e5", "1.2.3", "1\u00a0",
	} {
		if got, ok := ParseNumber(s); ok {
			t.Errorf("%q: got %g", s, got)
		}
	}
}

// TestParseDigits compares the fast path with strconv.
func TestParseDigits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		s := strconv.FormatUint(r.Uint64()>>r.IntN(64), 10)
		if point := r.IntN(2 * len(s)); point < len(s) {
			s = s[:point] + "." + s[point:]
		}
		want, _ := strconv.ParseFloat(s, 64)
		if got, ok := ParseNumber(s); !ok || got != want {
			t.Fatalf("%s: got %g, want %g", s, got, want)
		}
	}
}
