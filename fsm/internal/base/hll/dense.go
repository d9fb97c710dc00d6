package hll

import (
	"bytes"
	"encoding/binary"
)

// getDense returns register i, which occupies bits 6i to 6i+5 counting from the least significant
// bit of the first byte.

func getDense(row []byte, i int) uint8 {
	at, shift := i*6/8, i*6%8
	v := uint(row[at])
	if shift > 2 {
		v |= uint(row[at+1]) << 8
	}
	return uint8(v >> shift & 63)
}

// setDense raises register i to rank and reports whether it changed.
func setDense(row []byte, i int, rank uint8) bool {
	if getDense(row, i) >= rank {
		return false
	}
	put(row[i*6/8:], i*6%8, rank)
	return true
}

// put writes a register that may span two bytes.
func put(b []byte, shift int, rank uint8) {
	b[0] = b[0]&^(63<<shift) | rank<<shift
	if shift > 2 {
		b[1] = b[1]&^(63>>(8-shift)) | rank>>(8-shift)
	}
}

// A word holds eight registers in its low 48 bits, and a block of 24 bytes holds four words.
const (
	blockSize = 24
	wordBits  = 48
	wordMask  = 1<<wordBits - 1
	highBits  = 0x820820820820 // the highest bit of each register
)

func loadBlock(b *[blockSize]byte) (w0, w1, w2, w3 uint64) {
	x, y, z := binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])
	return x & wordMask, (x>>48 | y<<16) & wordMask, (y>>32 | z<<32) & wordMask, z >> 16
}

// maxOfWords returns the larger of each pair of registers.
func maxOfWords(a, b uint64) uint64 {
	differ := a ^ b
	low := (a | highBits) - b&^highBits            // a high bit stays set if a's low five bits are at least b's
	atLeast := (a&differ | low&^differ) & highBits // the high bits decide wherever they differ
	return b ^ differ&(atLeast<<1-atLeast>>5)
}

// mergeDense raises each register of row to that of other.
func mergeDense(row, other *[rowSize]byte) {
	for at := 0; at <= rowSize-blockSize; at += blockSize {
		block := (*[blockSize]byte)(row[at:])
		a0, a1, a2, a3 := loadBlock(block)
		b0, b1, b2, b3 := loadBlock((*[blockSize]byte)(other[at:]))
		w0, w1, w2, w3 := maxOfWords(a0, b0), maxOfWords(a1, b1), maxOfWords(a2, b2), maxOfWords(a3, b3)
		binary.LittleEndian.PutUint64(block[:], w0|w1<<48)
		binary.LittleEndian.PutUint64(block[8:], w1>>16|w2<<32)
		binary.LittleEndian.PutUint64(block[16:], w2>>32|w3<<16)
	}
}

// countDense estimates the cardinality of dense registers.
func countDense(row []byte) uint64 {
	// Adjacent registers often have equal ranks. With a single histogram, each increment would wait for the previous
	// one, so there are four.
	var counts [4][64]uint32
	for ; len(row) >= 3; row = row[3:] {
		v := uint(row[0]) | uint(row[1])<<8 | uint(row[2])<<16
		counts[0][v&63]++
		counts[1][v>>6&63]++
		counts[2][v>>12&63]++
		counts[3][v>>18]++
	}
	var ranks [64]int
	for rank := range ranks {
		ranks[rank] = int(counts[0][rank] + counts[1][rank] + counts[2][rank] + counts[3][rank])
	}
	return estimate(&ranks)
}

// Patch overwrites part of a dense HyperLogLog.
type Patch struct {
	Offset int
	Bytes  []byte
}

// Raise returns the patch that adds element to the dense HyperLogLog b, without applying it. ok is
// false if b would not change. The caller must also apply the patch returned by Invalidate.
func Raise(b, element []byte) (p Patch, ok bool) {
	register, rank := Place(element)
	row := b[header:]
	if getDense(row, register) >= rank {
		return p, false
	}
	at := register * 6 / 8
	p = Patch{header + at, bytes.Clone(row[at:min(at+2, len(row))])}
	put(p.Bytes, register*6%8, rank)
	return p, true
}

// Invalidate returns the patch that marks the cached cardinality as stale.
func Invalidate(b []byte) Patch {
	return Patch{header - 1, []byte{b[header-1] | stale>>56}}
}

// ToDense converts b to the dense encoding, preserving the rest of the header. A dense b is
// returned unchanged.
func ToDense(b []byte) ([]byte, error) {
	if Dense(b) {
		return b, nil
	}
	wide := make([]byte, DenseSize)
	copy(wide, b[:header])
	wide[encodingOffset] = dense
	err := eachRun(b, func(first, length int, rank uint8) {
		if rank > 0 {
			for i := first; i < first+length; i++ {
				setDense(wide[header:], i, rank)
			}
		}
	})
	return wide, err
}
