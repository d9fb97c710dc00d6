package vector

import (
	"iter"
	"math/bits"
	"slices"
)

// bitset is a set of nodes.
type bitset struct {
	words []uint64
	len   int
}

func (b *bitset) has(n uint32) bool {
	return int(n/64) < len(b.words) && b.words[n/64]&(1<<(n%64)) != 0
}

func (b *bitset) add(n uint32) {
	if b.has(n) {
		return
	}
	if missing := int(n/64) + 1 - len(b.words); missing > 0 {
		b.words = append(b.words, make([]uint64, missing)...)
	}
	b.words[n/64] |= 1 << (n % 64)
	b.len++
}

func (b *bitset) remove(n uint32) {
	if b.has(n) {
		b.words[n/64] &^= 1 << (n % 64)
		b.len--
	}
}

// next returns the smallest element that is at least n, or none.
func (b *bitset) next(n uint32) uint32 {
	mask := ^uint64(0) << (n % 64)
	for i := int(n / 64); i < len(b.words); i++ {
		if w := b.words[i] & mask; w != 0 {
			return uint32(i*64 + bits.TrailingZeros64(w))
		}
		mask = ^uint64(0)
	}
	return none
}

func (b *bitset) all() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for n := b.next(0); n != none && yield(n); n = b.next(n + 1) {
		}
	}
}

// without returns a new set of the elements that other lacks.
func (b *bitset) without(other *bitset) bitset {
	rest := bitset{words: slices.Clone(b.words)}
	for i := range rest.words {
		if i < len(other.words) {
			rest.words[i] &^= other.words[i]
		}
		rest.len += bits.OnesCount64(rest.words[i])
	}
	return rest
}

func (b *bitset) bytes() int { return 8 * cap(b.words) }
