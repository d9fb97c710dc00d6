//go:build !amd64

package vector

import (
	"unsafe"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

func widen(dst []float64, src []byte, kind schema.ElementType) { widenPortable(dst, src, kind) }

func dot(a, b []float64) float64 { return dotPortable(a, b) }

func squaredDistance(a, b []float64) float64 { return squaredDistancePortable(a, b) }

func maxAbs(a []float64) float64 { return maxAbsPortable(a) }

func quantize(dst []int8, src []float64, factor float64) float64 {
	return quantizePortable(dst, src, factor)
}

func dotCodes(a, b unsafe.Pointer, size int, wide bool) float64 {
	return dotCodesPortable(a, b, size, wide)
}

func prefetch(unsafe.Pointer, int) {}
