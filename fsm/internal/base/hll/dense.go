package hll

import "bytes"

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

// eachQuad calls fn for each group of four registers, which occupy three bytes.
func eachQuad(row []byte, fn func(i int, a, b, c, d uint8)) {
	for i := 0; i < registers; i += 4 {
		v := uint(row[0]) | uint(row[1])<<8 | uint(row[2])<<16
		fn(i, uint8(v&63), uint8(v>>6&63), uint8(v>>12&63), uint8(v>>18&63))
		row = row[3:]
	}
}

// histogram counts the registers of each rank. Adjacent registers often have equal ranks, so it uses four rows to
// avoid a dependency chain on a single counter.
type histogram [4][64]int

func (t *histogram) add(a, b, c, d uint8) {
	t[0][a&63]++
	t[1][b&63]++
	t[2][c&63]++
	t[3][d&63]++
}

func (t *histogram) ranks() *[64]int {
	for rank := range t[0] {
		t[0][rank] += t[1][rank] + t[2][rank] + t[3][rank]
	}
	return &t[0]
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
