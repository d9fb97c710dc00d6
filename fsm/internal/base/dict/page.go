package dict

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A leaf is a single byte page without pointers:
//
//	| slot 0 | slot 1 | ... ->   free   <- ... | record | record |
//
//	slot:   position (8 bytes), record offset (2 bytes), little-endian
//	record: key length (varint), data length (varint), key, data
//
// Slots are sorted; records are in any order. Removed records leave dead bytes until the page is
// repacked. A slot holds only the low bits of the offset, which suffices because no record starts more
// than maxPage bytes after the first.
const (
	slotSize = 10
	// maxPage is the size at which a page splits. Only a single-record page may be larger.
	maxPage = 4096
	// fullPage is the fill limit for inserts. The slack lets a record grow without forcing a split.
	fullPage = maxPage - maxPage/16
	// A page below minPage is merged with a sibling if the result is at most mergePage. The gap
	// keeps alternating inserts and deletes from repeatedly splitting and merging.
	minPage, mergePage = maxPage / 4, maxPage * 3 / 4
)

// node is a leaf (in == nil) or a reference to an inner node. Nodes are stored inline in their
// parent's array, which saves a cache miss per lookup. A node is the size of a cache line, but the
// allocator's 8-byte header pushes its last field onto the next line.
//
// The page or inner node may be modified in place only if the table owns the node's epoch;
// otherwise it is copied first. Two copies never share an array.
type node struct {
	in    *inner
	epoch uint64

	page  []byte // this and the following fields are for leaves only
	refs  *refs
	n     uint32 // number of records
	low   uint32 // records occupy page[low:]
	dead  uint32 // bytes of removed records in page[low:]
	dense bool   // see dense.go
}

// refs holds one pointer per slot. It is nil in a leaf whose records have no pointers.
type refs struct{ ptrs []*Object }

func (n *node) pos(i int) uint64 {
	if n.dense {
		return binary.LittleEndian.Uint64(n.page[len(n.page)-baseSize:]) + uint64(n.denseSlot(i)>>offsetBits)
	}
	return binary.LittleEndian.Uint64(n.page[i*slotSize:])
}

// raw returns the page starting at record i.
func (n *node) raw(i int) []byte {
	if n.dense {
		return n.page[n.denseSlot(i)%(1<<offsetBits):]
	}
	return n.page[n.offset(i):]
}

// offset returns where record i starts in a leaf that is not dense.
func (n *node) offset(i int) uint32 {
	at := i*slotSize + 8
	return n.low + uint32(binary.LittleEndian.Uint16(n.page[at:at+2])-uint16(n.low))
}

// setOffset stores a record's offset in the slot at the start of b.
func setOffset(b []byte, at uint32) { binary.LittleEndian.PutUint16(b[8:slotSize], uint16(at)) }

func (n *node) record(i int) Record {
	b := n.raw(i)
	head, k, d := lengths(b)
	b = b[head : head+k+d]
	r := Record{Key: b[:k:k], Data: b[k:]}
	if n.refs != nil {
		r.Ref = n.refs.ptrs[i]
	}
	return r
}

func (n *node) key(i int) []byte {
	b := n.raw(i)
	head, k, _ := lengths(b)
	return b[head : head+k]
}

// lengths decodes a record header. head is the size of the header itself.
func lengths(b []byte) (head, key, data int) {
	if b[0]|b[1] < 0x80 {
		return 2, int(b[0]), int(b[1])
	}
	k, i := binary.Uvarint(b)
	d, j := binary.Uvarint(b[i:])
	return i + j, int(k), int(d)
}

// recordSize returns the encoded size of a record with the given lengths.
func recordSize(key, data int) int { return varintSize(key) + varintSize(data) + key + data }

func varintSize(v int) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// sizeOf returns the size of record i, excluding its slot.
func (n *node) sizeOf(i int) int {
	head, k, d := lengths(n.raw(i))
	return head + k + d
}

// used returns the bytes occupied by live records and their slots.
func (n *node) used() int {
	return int(n.n)*slotSize + len(n.page) - int(n.low) - int(n.dead)
}

// find returns the index of (pos, key) in a leaf, or its insertion point.
func (n *node) find(pos uint64, key []byte, s span) (int, bool) {
	lo := n.firstSlot(pos, s)
	if lo == int(n.n) || n.pos(lo) != pos {
		return lo, false
	}
	if bigcopy.Equal(n.key(lo), key) {
		return lo, true
	}
	hi := n.endOfRun(lo)
	end := hi
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if bigcopy.Compare(n.key(mid), key) < 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < end && bigcopy.Equal(n.key(lo), key)
}

// endOfRun returns the index of the first slot after i that has another position.
func (n *node) endOfRun(i int) int {
	pos, last := n.pos(i), int(n.n)-1
	if n.pos(last) == pos {
		return last + 1
	}
	for i++; n.pos(i) == pos; i++ {
	}
	return i
}

// reserve repacks or grows the page until it has the needed number of contiguous free bytes. If the
// page grows, spare is the amount of slack to add.
func (n *node) reserve(need, spare int, pages *pool) {
	if int(n.low)-int(n.n)*slotSize >= need {
		return
	}
	if total := n.used() + need; total <= len(n.page)-len(n.page)/16 {
		n.repack(pages)
	} else {
		old := *n
		page := pages.page(total+spare, total)
		if n.dead == 0 {
			n.move(page)
		} else {
			n.pack(page, &old, 0, int(n.n))
		}
		pages.put(old.page)
	}
}

// repack removes the dead bytes in place.
func (n *node) repack(pages *pool) {
	pages.scratch = bigcopy.Append(pages.scratch[:0], n.page)
	old := *n
	old.page = pages.scratch
	n.pack(n.page, &old, 0, int(n.n))
}

// move copies a page with no dead bytes into a larger page.
func (n *node) move(page []byte) {
	delta := len(page) - len(n.page)
	slots := page[:copy(page, n.page[:int(n.n)*slotSize])]
	bigcopy.Copy(page[int(n.low)+delta:], n.page[n.low:])
	for ; len(slots) >= slotSize; slots = slots[slotSize:] {
		at := slots[8:slotSize]
		binary.LittleEndian.PutUint16(at, binary.LittleEndian.Uint16(at)+uint16(delta))
	}
	n.page, n.low = page, n.low+uint32(delta)
}

// pack fills page with records [from, to) of src and installs it in n. It leaves refs unchanged.
func (n *node) pack(page []byte, src *node, from, to int) {
	low := len(page)
	for i := from; i < to; i++ {
		b := src.raw(i)
		head, k, d := lengths(b)
		size := head + k + d
		low -= size
		bigcopy.Copy(page[low:], b[:size])
		slot := page[(i-from)*slotSize : (i-from+1)*slotSize]
		binary.LittleEndian.PutUint64(slot, src.pos(i))
		setOffset(slot, uint32(low))
	}
	n.page, n.n, n.low, n.dead, n.dense = page, uint32(to-from), uint32(low), 0, false
}

// write stores a record in the free space, which must suffice, and returns its offset.
func (n *node) write(key, head, data []byte) uint32 {
	n.low -= uint32(recordSize(len(key), len(head)+len(data)))
	n.writeAt(int(n.low), key, head, data)
	return n.low
}

// writeAt encodes a record at offset at.
func (n *node) writeAt(at int, key, head, data []byte) {
	b := n.page[at:]
	i := binary.PutUvarint(b, uint64(len(key)))
	i += binary.PutUvarint(b[i:], uint64(len(head)+len(data)))
	i += bigcopy.Copy(b[i:], key)
	i += copy(b[i:], head)
	bigcopy.Copy(b[i:], data)
}

// shift grows record i by delta bytes at its front, by moving the records stored before it toward
// the slots. It returns the record's new offset. The page must have enough free space.
func (n *node) shift(i, delta int) (at int) {
	old := n.offset(i)
	low, by := n.low, uint32(delta)
	n.low -= by
	if old == low { // the record was written last
		setOffset(n.page[i*slotSize:], old-by)
		return int(old) - delta
	}
	copy(n.page[n.low:], n.page[low:old])
	slots := n.page[:int(n.n)*slotSize]
	for ; len(slots) >= 4*slotSize; slots = slots[4*slotSize:] {
		four := (*[4 * slotSize]byte)(slots)
		shiftOffset(four[8:], old, by)
		shiftOffset(four[slotSize+8:], old, by)
		shiftOffset(four[2*slotSize+8:], old, by)
		shiftOffset(four[3*slotSize+8:], old, by)
	}
	for ; len(slots) >= slotSize; slots = slots[slotSize:] {
		shiftOffset(slots[8:], old, by)
	}
	return int(old) - delta
}

// shiftOffset lowers the offset at the start of b unless it is above last. The store is unconditional, because a
// branch would be mispredicted for every other slot.
func shiftOffset(b []byte, last, by uint32) {
	offset := uint32(binary.LittleEndian.Uint16(b))
	if offset <= last {
		offset -= by
	}
	binary.LittleEndian.PutUint16(b, uint16(offset))
}

// extend appends tail to record i's data and overwrites the start of the data with head. delta is
// the record's growth, which must fit in the free space.
func (n *node) extend(i, delta int, head, tail []byte) {
	h, k, d := lengths(n.raw(i))
	at := n.shift(i, delta)
	b := n.page[at : at+delta+h+k+d]
	data := h + k + delta - len(tail) // new offset of the data
	copy(b[data-k:], b[delta+h:])     // moves the key too
	copy(b[data:], head)
	copy(b[data+d:], tail)
	binary.PutUvarint(b[binary.PutUvarint(b, uint64(k)):], uint64(d+len(tail)))
}

// insert adds slot i for the record already written at offset at. The slot must fit.
func (n *node) insert(i int, pos uint64, at uint32, ref *Object) {
	end := int(n.n) * slotSize
	copy(n.page[(i+1)*slotSize:end+slotSize], n.page[i*slotSize:end])
	binary.LittleEndian.PutUint64(n.page[i*slotSize:], pos)
	setOffset(n.page[i*slotSize:], at)
	n.n++
	if ref != nil && n.refs == nil {
		n.refs = &refs{ptrs: make([]*Object, n.n-1)}
	}
	if n.refs != nil {
		n.refs.ptrs = insertAt(n.refs.ptrs, i, ref)
	}
}

// overwrite replaces record i's data in place. It returns false if the length differs.
func (n *node) overwrite(i int, head, data []byte) bool {
	b := n.raw(i)
	h, k, d := lengths(b)
	if d != len(head)+len(data) {
		return false
	}
	b = b[h+k:]
	bigcopy.Copy(b[copy(b, head):], data)
	return true
}

func (n *node) setRef(i int, ref *Object) {
	if ref != nil && n.refs == nil {
		n.refs = &refs{ptrs: make([]*Object, n.n)}
	}
	if n.refs != nil {
		n.refs.ptrs[i] = ref
	}
}

func (n *node) remove(i int) {
	size := uint32(n.sizeOf(i))
	if n.offset(i) == n.low {
		n.low += size
	} else {
		n.dead += size
	}
	copy(n.page[i*slotSize:], n.page[(i+1)*slotSize:int(n.n)*slotSize])
	n.n--
	if n.refs != nil {
		n.refs.ptrs = slices.Delete(n.refs.ptrs, i, i+1) // also clears the freed slot
	}
}

// trim shrinks a page that is less than three quarters used (half, below minPage), or an oversized
// page whose contents now fit in maxPage. With more slack, values that change size would take far
// more memory than RecordCost counts.
func (n *node) trim(pages *pool) {
	const small = 256 // not worth shrinking
	used, size := n.used(), len(n.page)
	if size > small && used < size/2 || size > minPage && used < size/4*3 || size > maxPage && used <= maxPage {
		old := *n
		n.packFrom(&old, 0, int(n.n), pages)
	}
}

// middle returns the index that splits a leaf into halves of similar size. The leaf must have at
// least two records.
func (n *node) middle() int {
	total, first := n.used(), 0
	for i := range int(n.n) - 1 {
		if first += slotSize + n.sizeOf(i); first >= total/2 {
			return i + 1
		}
	}
	return int(n.n) - 1
}

// split moves record i and all later records into a new leaf. i must be positive.
func (n *node) split(i int, pages *pool) (right node) {
	old := *n
	right.epoch = n.epoch
	right.packFrom(&old, i, int(old.n), pages)
	n.packFrom(&old, 0, i, pages)
	pages.put(old.page)
	if old.refs != nil {
		right.refs = &refs{ptrs: slices.Clone(old.refs.ptrs[i:])}
		n.refs = &refs{ptrs: slices.Clone(old.refs.ptrs[:i])}
	}
	return right
}

// packFrom is like pack but allocates a page with 1/8 slack.
func (n *node) packFrom(src *node, from, to int, pages *pool) {
	total := 0
	for i := from; i < to; i++ {
		total += slotSize + src.sizeOf(i)
	}
	n.pack(pages.page(total+total/8, total), src, from, to)
}

// join moves the records of right into n. right must not be used afterwards.
func (n *node) join(right *node, pages *pool) {
	left := *n
	total := left.used() + right.used()
	page := pages.page(total+total/8, total)
	n.pack(page, &left, 0, int(left.n))
	moved := node{}
	// Pack right's records next to the existing records, then fix their offsets.
	moved.pack(page[int(left.n)*slotSize:n.low], right, 0, int(right.n))
	for i := range int(right.n) {
		setOffset(page[(int(left.n)+i)*slotSize:], moved.offset(i)+left.n*slotSize)
	}
	n.low = left.n*slotSize + moved.low
	n.n += right.n
	if left.refs != nil || right.refs != nil {
		n.refs = &refs{ptrs: append(left.pointers(), right.pointers()...)}
	}
}

// pointers returns a copy of the records' pointers.
func (n *node) pointers() []*Object {
	of := make([]*Object, n.n)
	if n.refs != nil {
		copy(of, n.refs.ptrs)
	}
	return of
}
