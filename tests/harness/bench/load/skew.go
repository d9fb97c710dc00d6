package load

import (
	"math"
	"math/rand/v2"
	"slices"
)

// Zipf returns a table for Closed.Numbers in which the key of rank r has a weight of 1/r^0.99, as in YCSB. The ranks are
// scattered over the keys.
func Zipf(keys int) []int32 {
	const exponent, entriesPerKey = 0.99, 8
	sums, sum := make([]float64, keys), 0.0
	for rank := range sums {
		sum += math.Pow(float64(rank+1), -exponent)
		sums[rank] = sum
	}
	random := rand.New(rand.NewPCG(1, 1))
	order, numbers := random.Perm(keys), make([]int32, keys*entriesPerKey)
	for i := range numbers {
		rank, _ := slices.BinarySearch(sums, random.Float64()*sum)
		numbers[i] = int32(order[rank])
	}
	return numbers
}

// Noise is random bytes, whose slices serve as values that do not compress, alone or together.
type Noise []byte

// NewNoise returns more bytes than a compressor's window holds.
func NewNoise() Noise {
	noise := make(Noise, 32<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	return noise
}

// Value returns a random slice of n.
func (n Noise) Value(size int) []byte { return n[rand.IntN(len(n)-size):][:size] }
