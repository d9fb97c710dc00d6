package vector

import (
	"unsafe"

	"github.com/klauspost/cpuid/v2"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// useAVX2 selects the kernels in assembly.
var useAVX2 = cpuid.CPU.Supports(cpuid.AVX2, cpuid.FMA3, cpuid.F16C)

func widen(dst []float64, src []byte, kind schema.ElementType) {
	n := len(dst) &^ 3
	if !useAVX2 || n == 0 {
		widenPortable(dst, src, kind)
		return
	}
	switch kind {
	case schema.Float32:
		widenFloat32AVX2(&dst[0], &src[0], n)
	case schema.Float64:
		copy(unsafe.Slice((*byte)(unsafe.Pointer(&dst[0])), 8*n), src)
	case schema.Float16:
		widenFloat16AVX2(&dst[0], &src[0], n)
	case schema.BFloat16:
		widenBFloat16AVX2(&dst[0], &src[0], n)
	default:
		n = 0
	}
	widenPortable(dst[n:], src[n*kind.Size():], kind)
}

func dot(a, b []float64) float64 {
	if useAVX2 {
		return dotAVX2(&a[0], &b[0], len(a))
	}
	return dotPortable(a, b)
}

func squaredDistance(a, b []float64) float64 {
	if useAVX2 {
		return squaredDistanceAVX2(&a[0], &b[0], len(a))
	}
	return squaredDistancePortable(a, b)
}

func maxAbs(a []float64) float64 {
	if useAVX2 {
		return maxAbsAVX2(&a[0], len(a))
	}
	return maxAbsPortable(a)
}

func quantize(dst []int8, src []float64, factor float64) float64 {
	if useAVX2 {
		return quantizeAVX2(&dst[0], &src[0], len(src), factor)
	}
	return quantizePortable(dst, src, factor)
}

func dotCodes(a, b unsafe.Pointer, size int, wide bool) float64 {
	switch {
	case !useAVX2:
		return dotCodesPortable(a, b, size, wide)
	case wide:
		return dotFloatsAVX2(a, b, size)
	}
	return float64(dotBytesAVX2(a, b, size))
}

// prefetch starts loading size bytes into the cache.
//
//go:noescape
func prefetch(p unsafe.Pointer, size int)

//go:noescape
func widenFloat32AVX2(dst *float64, src *byte, n int)

//go:noescape
func widenFloat16AVX2(dst *float64, src *byte, n int)

//go:noescape
func widenBFloat16AVX2(dst *float64, src *byte, n int)

//go:noescape
func dotAVX2(a, b *float64, n int) float64

//go:noescape
func squaredDistanceAVX2(a, b *float64, n int) float64

//go:noescape
func maxAbsAVX2(a *float64, n int) float64

//go:noescape
func quantizeAVX2(dst *int8, src *float64, n int, factor float64) float64

//go:noescape
func dotBytesAVX2(a, b unsafe.Pointer, size int) int32

//go:noescape
func dotFloatsAVX2(a, b unsafe.Pointer, size int) float64
