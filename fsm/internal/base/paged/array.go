// Package paged implements a byte array for random writes, which can be cloned, rolled back and compared with its
// clones at a cost in proportion to the pages written. It does not know what the bytes mean.
//
// A small array is one buffer. A large array is a tree of two levels, whose pages are allocated on their first write
// and shared between clones until the next.
package paged

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// PageSize is the unit of copying. It is a multiple of 16, so aligned records of up to that size never span pages.
const PageSize = 4 << 10

const (
	fanout     = 128
	branchSize = fanout * PageSize
	maxFlat    = 4 * PageSize
)

// Array is an array of bytes. The zero value is empty. An Array must not be copied once it is tracked.
type Array struct {
	flat []byte // the content, if tree is nil
	tree *tree  // set if the length exceeds maxFlat
	undo *tracker
}

// tree holds only zeros beyond its size.
type tree struct {
	size     int
	branches []branchRef
}

type branchRef struct {
	*branch // nil if all its pages are
	// owned is set if no other tree shares the branch. Otherwise the branch's own flags are void.
	owned bool
}

type branch struct {
	pages [fanout]*page // nil for a page of zeros
	owned [fanout / 64]uint64
}

type page = [PageSize]byte

// zeros stands for absent pages. It is never written.
var zeros page

// Over returns an array that aliases b, which must be at most a page long.
func Over(b []byte) Array { return Array{flat: b} }

// Len returns the number of bytes.
func (a *Array) Len() int {
	if a.tree == nil {
		return len(a.flat)
	}
	return a.tree.size
}

// Size returns the memory of the array once all its pages are written. It depends only on Len.
func (a *Array) Size() int { return SizeFor(a.Len()) }

// SizeFor returns the Size of an array of n bytes.
func SizeFor(n int) int {
	const treeBytes, branchBytes = 32, 1152 + 16
	if n <= maxFlat {
		return n
	}
	return treeBytes + ceilDiv(n, PageSize)*PageSize + ceilDiv(n, branchSize)*branchBytes
}

func ceilDiv(n, by int) int { return (n + by - 1) / by }

// Clone returns an untracked copy. The receiver must not be modified while the copy is in use.
func (a *Array) Clone() Array {
	if a.tree == nil {
		return Array{flat: slices.Clone(a.flat)}
	}
	t := &tree{size: a.tree.size, branches: make([]branchRef, len(a.tree.branches))}
	for i, b := range a.tree.branches {
		t.branches[i].branch = b.branch
	}
	return Array{tree: t}
}

// CloneBytes returns about how many bytes Clone and the first write to the clone copy.
func (a *Array) CloneBytes() int {
	if a.tree == nil {
		return len(a.flat)
	}
	return 16*len(a.tree.branches) + PageSize
}

// Resize truncates the array to n bytes, or extends it with zeros.
func (a *Array) Resize(n int) {
	if n == a.Len() {
		return
	}
	a.logResize(n)
	switch {
	case n <= maxFlat:
		flat := make([]byte, n)
		a.AppendTo(flat[:0], 0, min(n, a.Len()))
		a.flat, a.tree = flat, nil
	case a.tree == nil:
		flat := a.flat
		a.flat, a.tree = nil, &tree{size: n, branches: make([]branchRef, ceilDiv(n, branchSize))}
		a.write(0, flat)
	default:
		a.tree.resize(n)
	}
}

// Byte returns the byte at offset i.
func (a *Array) Byte(i int) byte {
	if a.tree == nil {
		return a.flat[i]
	}
	return a.tree.page(i)[uint(i)%PageSize]
}

// Uint32 returns the little-endian number at offset i, which must be a multiple of 4.
func (a *Array) Uint32(i int) uint32 { return binary.LittleEndian.Uint32(a.span(i, i+4)) }

// Uint64 returns the little-endian number at offset i, which must be a multiple of 8.
func (a *Array) Uint64(i int) uint64 { return binary.LittleEndian.Uint64(a.span(i, i+8)) }

// Spans yields the bytes in [from, to) with their offsets, split at the multiples of PageSize. A span must not be
// modified, and may or may not show later writes.
func (a *Array) Spans(from, to int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for at := from; at < to; {
			s := a.span(at, to)
			if !yield(at, s) {
				return
			}
			at += len(s)
		}
	}
}

// Slices returns the Spans of [from, to).
func (a *Array) Slices(from, to int) [][]byte {
	list := make([][]byte, 0, (to-from)/PageSize+2)
	for _, s := range a.Spans(from, to) {
		list = append(list, s)
	}
	return list
}

// AppendTo appends the bytes in [from, to) to dst.
func (a *Array) AppendTo(dst []byte, from, to int) []byte {
	if to-from > bigcopy.Chunk {
		dst = bigcopy.Grow(dst, to-from)
	}
	for _, s := range a.Spans(from, to) {
		dst = bigcopy.Append(dst, s)
	}
	return dst
}

// SetByte sets the byte at offset i.
func (a *Array) SetByte(i int, b byte) {
	a.logWrite(i, 1)
	a.writable(i)[0] = b
}

// SetUint32 is the counterpart of Uint32.
func (a *Array) SetUint32(i int, n uint32) {
	a.logWrite(i, 4)
	binary.LittleEndian.PutUint32(a.writable(i), n)
}

// SetUint64 is the counterpart of Uint64.
func (a *Array) SetUint64(i int, n uint64) {
	a.logWrite(i, 8)
	binary.LittleEndian.PutUint64(a.writable(i), n)
}

// Write copies data to the given offset. It must fit in the array.
func (a *Array) Write(offset int, data []byte) {
	a.logWrite(offset, len(data))
	a.write(offset, data)
}

// IsZero reports whether a span holds only zeros.
func IsZero(span []byte) bool { return bytes.Equal(span, zeros[:len(span)]) }

// write leaves pages that it would not change absent or shared.
func (a *Array) write(offset int, data []byte) {
	for at, old := range a.Spans(offset, offset+len(data)) {
		if part := data[at-offset:][:len(old)]; !bytes.Equal(old, part) {
			copy(a.writable(at), part)
		}
	}
}

// span returns the first of the Spans of [from, to).
func (a *Array) span(from, to int) []byte {
	start := int(uint(from) % PageSize)
	n := min(to-from, PageSize-start)
	if a.tree == nil {
		return a.flat[from : from+n]
	}
	return a.tree.page(from)[start : start+n]
}

// writable returns the bytes from offset i to at least the end of its page or of the array.
func (a *Array) writable(i int) []byte {
	if a.tree == nil {
		return a.flat[i:]
	}
	return a.tree.ownPage(i)[uint(i)%PageSize:]
}

// page returns the page that holds offset i.
func (t *tree) page(i int) *page {
	if b := t.branches[uint(i)/branchSize].branch; b != nil {
		if p := b.pages[uint(i)/PageSize%fanout]; p != nil {
			return p
		}
	}
	return &zeros
}

// ownBranch returns the branch that holds offset i, after copying it if it is shared.
func (t *tree) ownBranch(i int) *branch {
	ref := &t.branches[uint(i)/branchSize]
	if !ref.owned {
		b := new(branch)
		if ref.branch != nil {
			b.pages = ref.pages
		}
		*ref = branchRef{b, true}
	}
	return ref.branch
}

// ownPage is ownBranch for a page.
func (t *tree) ownPage(i int) *page {
	b, n := t.ownBranch(i), uint(i)/PageSize%fanout
	if bit := uint64(1) << (n % 64); b.owned[n/64]&bit == 0 || b.pages[n] == nil {
		p := new(page)
		if b.pages[n] != nil {
			*p = *b.pages[n]
		}
		b.pages[n] = p
		b.owned[n/64] |= bit
	}
	return b.pages[n]
}

func (t *tree) resize(n int) {
	if n < t.size && n%branchSize != 0 {
		if n%PageSize != 0 {
			clear(t.ownPage(n)[n%PageSize:])
		}
		clear(t.ownBranch(n).pages[ceilDiv(n%branchSize, PageSize):])
	}
	if count := ceilDiv(n, branchSize); count != len(t.branches) {
		branches := make([]branchRef, count)
		copy(branches, t.branches)
		t.branches = branches
	}
	t.size = n
}
