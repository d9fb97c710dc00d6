package dict

import (
	"encoding/binary"
	"slices"
)

// A dense leaf is a leaf whose positions are close together, with slots of 4 bytes:
//
//	| slot 0 | slot 1 | ... | record | ... | record | base |
//
//	slot: position minus base (20 bits), record offset (12 bits), little-endian
//	base: the first position (8 bytes)
//
// It is read-only: node.own turns it back into an ordinary leaf. The base counts as dead bytes, so node.used
// returns the size of that leaf.
const (
	denseSlotSize = 4
	baseSize      = 8
	offsetBits    = 12
	maxDenseSpan  = 1<<(8*denseSlotSize-offsetBits) - 1
	// minDense is the number of records from which the smaller slots outweigh the additional leaves.
	minDense = 32
)

// PutLast is Put after a successful SeekEnd, for a table whose older records rarely change. It makes the leaves that
// it has filled dense. The record has no pointer, nor may any other in the table.
func (c *Cursor) PutLast(key, data []byte) {
	if c.t.needsOldRecords() {
		c.beforeWrite(key, 0, false)
	}
	c.own()
	c.t.writes++
	if n := c.leaf; n.n >= minDense && n.used()+slotSize+recordSize(len(key), len(data)) > maxPage &&
		n.pos(int(n.n)-1)-n.pos(0) <= maxDenseSpan {
		c.addRight(n.compress(&c.pages))
		c.seek(c.pos, key)
	}
	c.insert(key, nil, data, nil)
}

func (n *node) denseSlot(i int) uint32 { return binary.LittleEndian.Uint32(n.page[i*denseSlotSize:]) }

// compress makes an owned leaf dense. It keeps the records that fill one of the allocator's size classes, and returns
// the others as a new leaf. If the first record is too large for that, the leaf is only split.
func (n *node) compress(pages *pool) (right node) {
	old, count := *n, int(n.n)
	class, _ := slices.BinarySearch(sizeClasses, n.used()-count*(slotSize-denseSlotSize)+baseSize)
	size := sizeClasses[class-1] // less than all records need
	if denseSlotSize+n.sizeOf(0)+baseSize > size {
		return n.split(1, pages)
	}
	page, base, low, i := make([]byte, size), n.pos(0), size-baseSize, 0
	binary.LittleEndian.PutUint64(page[low:], base)
	for ; ; i++ {
		record := old.raw(i)
		head, k, d := lengths(record)
		if low-head-k-d < (i+1)*denseSlotSize {
			break
		}
		low -= head + k + d
		copy(page[low:], record[:head+k+d])
		binary.LittleEndian.PutUint32(page[i*denseSlotSize:], uint32(old.pos(i)-base)<<offsetBits|uint32(low))
	}
	n.page, n.n, n.low, n.dead, n.dense = page, uint32(i), uint32(low), baseSize, true
	right.epoch = n.epoch
	right.pack(pages.page(maxPage, maxPage), &old, i, count) // it is about to fill up
	pages.put(old.page)
	return right
}

// expand gives a dense leaf an ordinary page of its own.
func (n *node) expand() {
	old := *n
	n.pack(newPage(n.used()), &old, 0, int(n.n))
}
