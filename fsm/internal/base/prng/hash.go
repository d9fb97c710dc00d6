package prng

// Seed hashes two numbers so that adjacent inputs give unrelated results.
func Seed(a, b uint64) uint64 { return Mix(a ^ Mix(b)) }

// Mix is the finalizer of MurmurHash3. It is a bijection that maps 0 to 0.
func Mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
