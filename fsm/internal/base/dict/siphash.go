package dict

import (
	"encoding/binary"
	"math/bits"
)

// Hasher is SipHash-1-3 (Aumasson and Bernstein, 2012) with a 128-bit key. An attacker who does not
// know the key cannot craft colliding positions.
type Hasher struct{ k0, k1 uint64 }

// NewHasher returns a Hasher for key.
func NewHasher(key [16]byte) Hasher {
	return Hasher{binary.LittleEndian.Uint64(key[:8]), binary.LittleEndian.Uint64(key[8:])}
}

// Hash returns the 64-bit hash of data.
func (h Hasher) Hash(data []byte) uint64 {
	v0, v1 := h.k0^0x736f6d6570736575, h.k1^0x646f72616e646f6d
	v2, v3 := h.k0^0x6c7967656e657261, h.k1^0x7465646279746573
	rest := data
	for ; len(rest) >= 8; rest = rest[8:] {
		m := binary.LittleEndian.Uint64(rest)
		v0, v1, v2, v3 = sipRound(v0, v1, v2, v3^m)
		v0 ^= m
	}
	last := uint64(len(data)) << 56
	if len(data) >= 8 {
		last |= binary.LittleEndian.Uint64(data[len(data)-8:]) >> uint(64-8*len(rest))
	} else {
		for i, b := range rest {
			last |= uint64(b) << (8 * i)
		}
	}
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3^last)
	v0, v1, v2, v3 = sipRound(v0^last, v1, v2^0xff, v3)
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	return v0 ^ v1 ^ v2 ^ v3
}

// sipRound takes the state by value, so that it stays in registers.
func sipRound(v0, v1, v2, v3 uint64) (_, _, _, _ uint64) {
	v0 += v1
	v2 += v3
	v1 = bits.RotateLeft64(v1, 13) ^ v0
	v3 = bits.RotateLeft64(v3, 16) ^ v2
	v0 = bits.RotateLeft64(v0, 32) + v3
	v2 += v1
	return v0, bits.RotateLeft64(v1, 17) ^ v2, bits.RotateLeft64(v2, 32), bits.RotateLeft64(v3, 21) ^ v0
}
