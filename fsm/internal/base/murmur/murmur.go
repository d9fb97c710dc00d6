// Package murmur implements the two variants of Austin Appleby's MurmurHash2 that Redis's probabilistic types use.
// They read words in little-endian order on every CPU, and do not resist chosen collisions.
package murmur

import "encoding/binary"

// Sum64 returns the MurmurHash64A of b.
func Sum64(b []byte, seed uint64) uint64 {
	const m, r = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		k = (k ^ k>>r) * m
		h = (h ^ k) * m
	}
	if len(b) > 0 {
		h = (h ^ tail(b)) * m
	}
	h = (h ^ h>>r) * m
	return h ^ h>>r
}

// Sum32 returns the 32-bit MurmurHash2 of b.
func Sum32(b []byte, seed uint32) uint32 {
	const m, r = 0x5bd1e995, 24
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * m
		h = h*m ^ (k^k>>r)*m
	}
	if len(b) > 0 {
		h = (h ^ uint32(tail(b))) * m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}

// tail returns an incomplete word.
func tail(b []byte) (word uint64) {
	for i, c := range b {
		word |= uint64(c) << (8 * i)
	}
	return word
}
