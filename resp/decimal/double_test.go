package decimal

import (
	"math"
	"testing"
)

// The expected texts are ZSCORE replies from Valkey 8.0.1, which reports itself as Redis 7.2.4.
func TestAppendDouble(t *testing.T) {
	tests := []struct {
		f    float64
		want string
	}{
		{0, "0"}, {math.Copysign(0, -1), "-0"}, {1, "1"}, {-1, "-1"}, {0.1, "0.1"}, {3.1, "3.1"},
		{0.5, "0.5"}, {1.5e-4, "0.00015"}, {1e-4, "0.0001"}, {1e-5, "0.00001"}, {1e-6, "0.000001"}, {1e-7, "1e-7"},
		{1.25e-7, "1.25e-7"}, {-1.5e-10, "-1.5e-10"}, {0.0012345678901234567, "0.0012345678901234567"},
		{1e16, "10000000000000000"}, {1e17, "100000000000000000"}, {-1e17, "-100000000000000000"}, {1e100, "1e+100"},
		{1 << 52, "4503599627370496"}, {1 << 62, "4611686018427387904"}, {1<<62 + 1<<10, "4611686018427389000"}, {-1 << 63, "-9223372036854776000"},
		{1<<53 + 2, "9007199254740994"}, {123456789012345680, "123456789012345680"}, {12345678901234568, "12345678901234568"},
		{5e-324, "5e-324"}, {math.MaxFloat64, "1.7976931348623157e+308"}, {5e18, "5e+18"}, {1.2345678901234567e22, "12345678901234568000000"},
		{1.2345678901234567e23, "123456789012345670000000"}, {1.2345678901234567e24, "1.2345678901234568e+24"},
		{2.5, "2.5"}, {100, "100"}, {1234.5678, "1234.5678"}, {math.Inf(1), "inf"}, {math.Inf(-1), "-inf"}, {math.NaN(), "nan"},
	}
	for _, tt := range tests {
		if got := string(AppendDouble(nil, tt.f)); got != tt.want {
			t.Errorf("%v: got %s, want %s", tt.f, got, tt.want)
		}
	}
	if n := testing.AllocsPerRun(100, func() { AppendDouble(make([]byte, 0, 32), 3.1) }); n > 1 {
		t.Errorf("%v allocations", n)
	}
}

// The expected texts are ZSCORE replies from redis-server 7.0.15.
func TestAppendLongDouble(t *testing.T) {
	tests := []struct {
		f    float64
		want string
	}{
		{0, "0"}, {math.Copysign(0, -1), "-0"}, {1, "1"}, {-1, "-1"}, {0.1, "0.10000000000000001"}, {3.1, "3.1000000000000001"},
		{0.5, "0.5"}, {1.5e-4, "0.00014999999999999999"}, {1e-4, "0.0001"}, {1e-5, "1.0000000000000001e-05"},
		{1e16, "10000000000000000"}, {1e17, "1e+17"}, {-1e17, "-1e+17"}, {1e100, "1e+100"}, {1 << 52, "4503599627370496"},
		{1<<53 + 2, "9007199254740994"}, {123456789012345680, "1.2345678901234568e+17"}, {12345678901234568, "12345678901234568"},
		{5e-324, "4.9406564584124654e-324"}, {math.MaxFloat64, "1.7976931348623157e+308"}, {99999999999999999, "1e+17"},
		{2.5, "2.5"}, {100, "100"}, {1234.5678, "1234.5678"}, {math.Inf(1), "inf"}, {math.Inf(-1), "-inf"}, {math.NaN(), "nan"},
	}
	for _, tt := range tests {
		if got := string(AppendLongDouble(nil, tt.f)); got != tt.want {
			t.Errorf("%v: got %s, want %s", tt.f, got, tt.want)
		}
	}
}

func BenchmarkAppendDouble(b *testing.B) {
	var tmp [40]byte
	for b.Loop() {
		AppendDouble(tmp[:0], 3.14159)
	}
}
