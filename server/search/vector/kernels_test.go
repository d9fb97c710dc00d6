package vector

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

func TestKernelsMatchPortable(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{32, 64, 96, 128, 160, 256, 288, 768, maxDim} {
		a, b := make([]float64, n), make([]float64, n)
		floatsA, floatsB := make([]float32, n), make([]float32, n)
		for i := range a {
			a[i], b[i] = 2*rng.Float64()-1, 2*rng.Float64()-1
			if n == maxDim { // the largest sums
				a[i], b[i] = -1, -1
			}
			floatsA[i], floatsB[i] = float32(a[i]), float32(b[i])
		}
		check := func(name string, got, want float64) {
			if !(math.Abs(got-want) <= 1e-12*float64(n)) {
				t.Errorf("%s of %d elements = %v, want %v", name, n, got, want)
			}
		}
		check("dot", dot(a, b), dotPortable(a, b))
		check("squaredDistance", squaredDistance(a, b), squaredDistancePortable(a, b))
		check("maxAbs", maxAbs(a), maxAbsPortable(a))
		codeA, codeB, want := make([]int8, n), make([]int8, n), make([]int8, n)
		check("quantize", quantize(codeA, a, 127), quantizePortable(want, a, 127))
		if !slices.Equal(codeA, want) {
			t.Errorf("quantize of %d elements differs", n)
		}
		quantize(codeB, b, 127)
		x, y := unsafe.Pointer(&codeA[0]), unsafe.Pointer(&codeB[0])
		check("dotCodes", dotCodes(x, y, n, false), dotCodesPortable(x, y, n, false))
		x, y = unsafe.Pointer(&floatsA[0]), unsafe.Pointer(&floatsB[0])
		check("wide dotCodes", dotCodes(x, y, 4*n, true), dotCodesPortable(x, y, 4*n, true))
	}
}

func TestElementsRoundTrip(t *testing.T) {
	var patterns []byte
	for h := range 1 << 16 {
		patterns = binary.LittleEndian.AppendUint16(patterns, uint16(h))
	}
	for _, kind := range allTypes {
		size := kind.Size()
		for _, n := range []int{1, 4, 7, len(patterns) / size} {
			got, want := make([]float64, n), make([]float64, n)
			widen(got, patterns, kind)
			widenPortable(want, patterns, kind)
			for i, v := range want {
				if math.IsNaN(v) && math.IsNaN(got[i]) {
					continue
				}
				element := patterns[i*size:][:size]
				if back := (Config{Type: kind}).AppendElement(nil, v); got[i] != v || !slices.Equal(back, element) {
					t.Fatalf("%s %x widens to %v and %v, and narrows to %x", kind, element, got[i], v, back)
				}
			}
		}
	}
}

func TestAppendElementRounds(t *testing.T) {
	for _, tt := range []struct {
		kind schema.ElementType
		v    float64
		want uint16
	}{
		{schema.Float16, 1 + 0x1p-11, 0x3c00},
		{schema.Float16, 1 + 0x3p-11, 0x3c02},
		{schema.Float16, 2 - 0x1p-12, 0x4000},
		{schema.Float16, 65519, 0x7bff},
		{schema.Float16, -65520, 0xfc00},
		{schema.Float16, 0x1.8p-25, 1},
		{schema.Float16, 1e-300, 0},
		{schema.BFloat16, 0.1, 0x3dcd},
		{schema.BFloat16, 1e300, 0x7f80},
	} {
		if got := binary.LittleEndian.Uint16(Config{Type: tt.kind}.AppendElement(nil, tt.v)); got != tt.want {
			t.Errorf("%s of %v = %#x, want %#x", tt.kind, tt.v, got, tt.want)
		}
	}
}
