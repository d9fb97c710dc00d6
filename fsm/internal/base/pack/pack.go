// Package pack implements a compact sequence of length-prefixed byte strings for small collections.
// Searches are linear, so sequences should be short.
package pack

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Seq is a sequence of items; nil is empty. Returned slices alias the Seq and are valid until the
// next write. Like append, mutating methods return the result and may reuse the receiver's array.
type Seq []byte

// MaxBytes and MaxMembers cap a collection's Seq regardless of its configured limits, because every
// write takes linear time: 0.1 to 0.2 ms at these limits. A hash field and its value count as one
// member.
const (
	MaxBytes   = 1 << 20
	MaxMembers = 1 << 13
)

// Next returns the item at offset at and the offset of the next item. Offsets run from 0 to len(s),
// exclusive.
func (s Seq) Next(at int) (item []byte, next int) {
	if size := s[at]; size < 0x80 { // fast path
		next = at + 1 + int(size)
		return s[at+1 : next], next
	}
	return s.long(at)
}

// long is Next for an item with a multi-byte length.
func (s Seq) long(at int) (item []byte, next int) {
	size, n := binary.Uvarint(s[at:])
	from := at + n
	return s[from : from+int(size)], from + int(size)
}

// Append adds items to the end.
func (s Seq) Append(items ...[]byte) Seq {
	for _, item := range items {
		s = bigcopy.Append(binary.AppendUvarint(s, uint64(len(item))), item)
	}
	return s
}

// Splice replaces the items between two offsets. The new items must not point into the
// sequence.
func (s Seq) Splice(from, to int, items ...[]byte) Seq {
	var size int
	for _, item := range items {
		size += Size(len(item))
	}
	tail := len(s) - to
	if grow := from + size + tail - len(s); grow > 0 {
		s = append(s, make([]byte, grow)...)
	}
	copy(s[from+size:], s[to:to+tail])
	Seq(s[:from]).Append(items...)
	return s[:from+size+tail]
}

// Find returns the start and end offsets of the first item that equals want. It examines only every
// stride-th item.
func (s Seq) Find(want []byte, stride int) (at, next int, ok bool) {
	// Items of equal length often share a prefix, so compare their last eight bytes first. This
	// avoids a bytes.Equal call per item, which would dominate the cost.
	const word = 8
	if len(want) < word || len(want) >= 0x80 {
		return s.find(want, stride)
	}
	end := binary.LittleEndian.Uint64(want[len(want)-word:])
	for at < len(s) {
		size := int(s[at])
		if size >= 0x80 {
			_, next = s.long(at)
		} else if next = at + 1 + size; size == len(want) && binary.LittleEndian.Uint64(s[next-word:]) == end && bytes.Equal(s[at+1:next], want) {
			return at, next, true
		}
		at = next
		for skip := 1; skip < stride && at < len(s); skip++ {
			_, at = s.Next(at)
		}
	}
	return 0, 0, false
}

// find is the general case of Find.
func (s Seq) find(want []byte, stride int) (at, next int, ok bool) {
	for skip := 0; at < len(s); skip-- {
		item, next := s.Next(at)
		if skip == 0 {
			if bytes.Equal(item, want) {
				return at, next, true
			}
			skip = stride
		}
		at = next
	}
	return 0, 0, false
}

// Size returns the encoded size of an n-byte item.
func Size(n int) int {
	size := n + 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// Count validates an untrusted Seq and returns its number of items.
func (s Seq) Count() (items int, ok bool) {
	for at := 0; at < len(s); items++ {
		size, n := binary.Uvarint(s[at:])
		if n <= 0 || size > uint64(len(s)-at-n) || Size(int(size)) != n+int(size) {
			return 0, false
		}
		at += n + int(size)
	}
	return items, true
}

// Distinct reports whether every stride-th item is unique. s must be valid and have n such items.
func (s Seq) Distinct(n, stride int, hash func([]byte) uint64) bool {
	const few = 8 // pairwise comparison beats hashing up to this size
	if n <= few {
		return s.distinctPairs(stride)
	}
	// slots is an open-addressing hash table, at most half full. Each slot holds an item's offset
	// plus one, or 0 if it is empty.
	var small [512]int
	size := 1 << bits.Len(uint(2*n-1))
	slots := small[:min(size, len(small))]
	if size > len(small) {
		slots = make([]int, size)
	}
	for at := 0; at < len(s); at = s.skip(at, stride) {
		item, _ := s.Next(at)
		i := int(hash(item) & uint64(size-1))
		for ; slots[i] != 0; i = (i + 1) & (size - 1) {
			if other, _ := s.Next(slots[i] - 1); bytes.Equal(item, other) {
				return false
			}
		}
		slots[i] = at + 1
	}
	return true
}

func (s Seq) distinctPairs(stride int) bool {
	for at := 0; at < len(s); {
		item, _ := s.Next(at)
		at = s.skip(at, stride)
		if _, _, again := s[at:].Find(item, stride); again {
			return false
		}
	}
	return true
}

// skip returns the offset reached by skipping n items from the given offset.
func (s Seq) skip(at, n int) int {
	for range n {
		_, at = s.Next(at)
	}
	return at
}
