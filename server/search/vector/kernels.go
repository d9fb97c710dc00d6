package vector

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// The portable kernels. Their counterparts in assembly need lengths that are multiples of block:
// of elements for float64 vectors, and of bytes for codes.
const block = 32

func widenPortable(dst []float64, src []byte, kind schema.ElementType) {
	switch kind {
	case schema.Float32:
		for i := range dst {
			dst[i] = float64(math.Float32frombits(binary.LittleEndian.Uint32(src[4*i:])))
		}
	case schema.Float64:
		for i := range dst {
			dst[i] = math.Float64frombits(binary.LittleEndian.Uint64(src[8*i:]))
		}
	case schema.Float16:
		for i := range dst {
			dst[i] = fromFloat16(binary.LittleEndian.Uint16(src[2*i:]))
		}
	case schema.BFloat16:
		for i := range dst {
			dst[i] = float64(math.Float32frombits(uint32(binary.LittleEndian.Uint16(src[2*i:])) << 16))
		}
	case schema.Int8:
		for i := range dst {
			dst[i] = float64(int8(src[i]))
		}
	case schema.Uint8:
		for i := range dst {
			dst[i] = float64(src[i])
		}
	}
}

func dotPortable(a, b []float64) float64 {
	var even, odd float64
	for ; len(a) >= 2 && len(b) >= 2; a, b = a[2:], b[2:] {
		even += a[0] * b[0]
		odd += a[1] * b[1]
	}
	return even + odd
}

func squaredDistancePortable(a, b []float64) float64 {
	var even, odd float64
	for ; len(a) >= 2 && len(b) >= 2; a, b = a[2:], b[2:] {
		even += (a[0] - b[0]) * (a[0] - b[0])
		odd += (a[1] - b[1]) * (a[1] - b[1])
	}
	return even + odd
}

func maxAbsPortable(a []float64) (largest float64) {
	for _, v := range a {
		largest = max(largest, math.Abs(v))
	}
	return largest
}

// quantizePortable rounds src times factor into dst, and returns the sum of the squared rounding errors.
func quantizePortable(dst []int8, src []float64, factor float64) (squaredError float64) {
	for i, v := range src {
		v = float64(v * factor)
		rounded := math.RoundToEven(v)
		dst[i] = int8(rounded)
		squaredError += (v - rounded) * (v - rounded)
	}
	return squaredError
}

func dotBytesPortable(a, b []int8) int32 {
	var even, odd int32
	for ; len(a) >= 4 && len(b) >= 4; a, b = a[4:], b[4:] {
		even += int32(a[0])*int32(b[0]) + int32(a[2])*int32(b[2])
		odd += int32(a[1])*int32(b[1]) + int32(a[3])*int32(b[3])
	}
	return even + odd
}

func dotFloatsPortable(a, b []float32) (sum float64) {
	for i, v := range a {
		sum += float64(v) * float64(b[i])
	}
	return sum
}

// dotCodesPortable returns the inner product of two codes of size bytes, whose elements are float32 if
// wide is set and int8 otherwise.
func dotCodesPortable(a, b unsafe.Pointer, size int, wide bool) float64 {
	if wide {
		return dotFloatsPortable(unsafe.Slice((*float32)(a), size/4), unsafe.Slice((*float32)(b), size/4))
	}
	return float64(dotBytesPortable(unsafe.Slice((*int8)(a), size), unsafe.Slice((*int8)(b), size)))
}
