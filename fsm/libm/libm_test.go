package libm

import (
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
)

var functions = []struct {
	name string
	one  func(x float64) float64
	two  func(x, y float64) float64
	off  float64 // glibc's error in ulps
}{
	{"exp", Exp, nil, 0}, {"log", Log, nil, 0}, {"log10", Log10, nil, 1}, {"pow", nil, Pow, 0},
	{"sin", Sin, nil, 0}, {"cos", Cos, nil, 0}, {"tan", Tan, nil, 0},
	{"asin", Asin, nil, 0}, {"acos", Acos, nil, 0}, {"atan", Atan, nil, 0}, {"atan2", nil, Atan2, 0},
	{"sinh", Sinh, nil, 2}, {"cosh", Cosh, nil, 2}, {"tanh", Tanh, nil, 2},
}

// TestLikeC compares with the glibc results in testdata/functions.txt, recorded through Redis 7.2.
func TestLikeC(t *testing.T) {
	file, err := os.ReadFile("testdata/functions.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(file)), "\n") {
		fields := strings.Fields(line)
		var numbers []float64
		for _, f := range fields[1:] {
			n, err := strconv.ParseFloat(f, 64)
			if err != nil {
				t.Fatal(err)
			}
			numbers = append(numbers, n)
		}
		for _, f := range functions {
			if f.name != fields[0] {
				continue
			}
			got, want := 0.0, numbers[len(numbers)-1]
			if f.one != nil {
				got = f.one(numbers[0])
			} else {
				got = f.two(numbers[0], numbers[1])
			}
			same := got == want && math.Signbit(got) == math.Signbit(want) || got != got && want != want
			if !same && !(math.Abs(got-want) <= f.off*math.Abs(want)*0x1p-52) {
				t.Errorf("%s: got %.17g", line, got)
			}
		}
	}
}

// TestSameEverywhere compares a checksum of many results with the value recorded on amd64.
func TestSameEverywhere(t *testing.T) {
	const want = 0xda5512089acbeb13
	var all uint64
	for i := range 5000 {
		x := math.Float64frombits(uint64(i+1) * 0x9e3779b97f4a7c15)
		small := math.Mod(x, 20)
		for _, f := range functions {
			for _, x := range []float64{x, small, small / 20} {
				r := 0.0
				if f.one != nil {
					r = f.one(x)
				} else {
					r = f.two(math.Abs(x), small)
				}
				if r == r { // NaN bits vary by CPU
					all = all*31 + math.Float64bits(r)
				}
			}
		}
	}
	if all != want {
		t.Errorf("got %#x", all)
	}
}

func BenchmarkPow(b *testing.B) {
	for i := range b.N {
		Pow(float64(i)+1.5, 0.3)
	}
}
