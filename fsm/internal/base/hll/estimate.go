package hll

import (
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/murmur"
)

// estimate computes the cardinality from a histogram of ranks (Ertl, "New cardinality estimation
// algorithms for HyperLogLog sketches", 2017). The explicit conversions prevent fused
// multiply-adds, so all replicas get the same result.
func estimate(ranks *[64]int) uint64 {
	const (
		m     = float64(registers)
		alpha = 0.721347520444481703680 // 0.5/ln(2)
	)
	z := m * tau((m-float64(ranks[rankBits+1]))/m)
	for j := rankBits; j >= 1; j-- {
		z = float64(z+float64(ranks[j])) * 0.5
	}
	z = float64(z) + float64(m*sigma(float64(ranks[0])/m))
	return uint64(math.Round(float64(alpha*m) * m / z))
}

func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for {
		x = float64(x * x)
		before := z
		z = z + float64(x*y)
		y += y
		if z == before {
			return z
		}
	}
}

func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for {
		x = math.Sqrt(x)
		before := z
		y *= 0.5
		z = z - float64(float64((1-x)*(1-x))*y)
		if z == before {
			return z / 3
		}
	}
}

// hash is MurmurHash64A (Appleby) with Redis's seed.
func hash(b []byte) uint64 { return murmur.Sum64(b, 0xadc83b19) }
