package vector

import (
	"math/bits"
	"slices"
	"unsafe"
)

// maxChunkBytes bounds the unused space of a table, unless one row is larger.
const maxChunkBytes = 512 << 10

// rows is a table of rows of one size, in chunks that the garbage collector does not scan. The first
// chunk grows by doubling, so that a small index stays small.
type rows struct {
	chunks [][]uint64
	stride int   // in bytes, a multiple of 8
	shift  uint8 // log2 of the rows per chunk
	len    int
	cap    int
}

func newRows(stride int) rows {
	return rows{stride: stride, shift: uint8(bits.Len(uint(max(maxChunkBytes/stride, 1))) - 1)}
}

func (r *rows) at(i uint32) unsafe.Pointer {
	shift := r.shift & 31
	return unsafe.Pointer(&r.chunks[i>>shift][int(i&(1<<shift-1))*(r.stride>>3)])
}

// reserve makes room for n more rows. It may move rows.
func (r *rows) reserve(n int) {
	for r.len+n > r.cap {
		added := min(max(r.cap, 1), 1<<r.shift)
		if r.cap == 0 || r.cap >= 1<<r.shift {
			r.chunks = append(r.chunks, allocate[uint64](added*r.stride/8))
		} else {
			grown := allocate[uint64]((r.cap + added) * r.stride / 8)
			copy(grown, r.chunks[0])
			r.chunks[0] = grown
		}
		r.cap += added
	}
}

// add returns the number of a new row, for which there must be room.
func (r *rows) add() uint32 {
	r.len++
	return uint32(r.len - 1)
}

func (r *rows) bytes() int {
	if r.cap == 0 {
		return 0
	}
	return cap(r.chunks)*int(unsafe.Sizeof(r.chunks[0])) + len(r.chunks)*8*cap(r.chunks[0])
}

// allocate returns n zeros in a slice whose capacity is the true size of the allocation.
func allocate[E any](n int) []E { return slices.Grow([]E(nil), n)[:n] }
