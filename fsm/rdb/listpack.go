package rdb

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Listpack layout (redis/src/listpack.c):
//
//	listpack: total bytes (4) | entry count (2; 65535 = unknown) | entries | 0xff
//	entry:    encoding | data | size of both, stored backwards in 7-bit groups
const (
	packHeaderSize   = 6
	packEnd          = 0xff
	packUnknownCount = 1<<16 - 1
)

// listpack builds a listpack.
type listpack struct {
	buf   []byte
	n     int
	short bool // use the short encoding for edge items; see appendBackLen
}

// add appends an item, encoding numeric strings as integers.
func (l *listpack) add(item []byte) {
	if n, ok := decimal.ParseInt(item); ok {
		l.integer(n)
		return
	}
	l.begin()
	start := len(l.buf)
	switch n := len(item); {
	case n < 1<<6:
		l.buf = append(l.buf, 0x80|byte(n))
	case n < 1<<12:
		l.buf = append(l.buf, 0xe0|byte(n>>8), byte(n))
	default:
		l.buf = binary.LittleEndian.AppendUint32(append(l.buf, 0xf0), uint32(n))
	}
	l.buf = bigcopy.Append(l.buf, item)
	l.close(start)
}

func (l *listpack) integer(n int64) {
	l.begin()
	start := len(l.buf)
	u := uint64(n)
	switch {
	case 0 <= n && n < 1<<7:
		l.buf = append(l.buf, byte(n))
	case -1<<12 <= n && n < 1<<12:
		l.buf = append(l.buf, 0xc0|byte(u>>8)&0x1f, byte(n))
	case n == int64(int16(n)):
		l.buf = append(l.buf, 0xf1, byte(u), byte(u>>8))
	case -1<<23 <= n && n < 1<<23:
		l.buf = append(l.buf, 0xf2, byte(u), byte(u>>8), byte(u>>16))
	case n == int64(int32(n)):
		l.buf = binary.LittleEndian.AppendUint32(append(l.buf, 0xf3), uint32(n))
	default:
		l.buf = binary.LittleEndian.AppendUint64(append(l.buf, 0xf4), u)
	}
	l.close(start)
}

func (l *listpack) begin() {
	if l.n == 0 {
		l.buf = append(l.buf[:0], make([]byte, packHeaderSize)...)
	}
	l.n++
}

// close appends the trailing size of the entry that begins at start.
func (l *listpack) close(start int) { l.buf = appendBackLen(l.buf, len(l.buf)-start, l.short) }

// appendBackLen appends an entry's trailing length, which can be read backwards: every byte but the
// first has its high bit set. For the sizes that isEdge reports, Redis before 8.8 and Valkey before
// 9.1 use one byte more than needed, while later versions use the short form. Neither can read the
// other's encoding. Source: redis/src/listpack.c:lpEncodeBacklen.
func appendBackLen(b []byte, size int, short bool) []byte {
	n := max(1, (bits.Len(uint(size))+6)/7)
	if isEdge(size) && !short {
		n++
	}
	for i := n - 1; i >= 0; i-- {
		c := byte(size>>(7*i)) & 0x7f
		if i < n-1 {
			c |= 0x80
		}
		b = append(b, c)
	}
	return b
}

func isEdge(size int) bool { return size == 1<<14-1 || size == 1<<21-1 || size == 1<<28-1 }

// bytes finishes the listpack and returns it.
func (l *listpack) bytes() []byte {
	if l.n == 0 {
		l.buf = append(l.buf[:0], make([]byte, packHeaderSize)...)
	}
	l.buf = append(l.buf, packEnd)
	binary.LittleEndian.PutUint32(l.buf, uint32(len(l.buf)))
	binary.LittleEndian.PutUint16(l.buf[4:], uint16(min(l.n, packUnknownCount)))
	return l.buf
}

// size returns the length that the listpack would have if finished now.
func (l *listpack) size() int {
	if l.n == 0 {
		return packHeaderSize + 1
	}
	return len(l.buf) + 1
}

// textSize returns the encoded size of a non-numeric n-byte item.
func textSize(n int) int {
	var buf [5]byte
	switch {
	case n < 1<<6:
		n++
	case n < 1<<12:
		n += 2
	default:
		n += 5
	}
	return n + len(appendBackLen(buf[:0], n, false))
}

// integerSize returns the encoded size of n.
func integerSize(n int64) int {
	var l listpack
	l.integer(n)
	return len(l.buf) - packHeaderSize
}

// listpack reads a listpack and appends its entries to items.
func (r *reader) listpack(items [][]byte) [][]byte { return r.unpack(r.packedString(), items) }

// unpack appends the entries of the listpack b to items.
func (r *reader) unpack(b []byte, items [][]byte) [][]byte {
	if r.bad || len(b) < packHeaderSize+1 || binary.LittleEndian.Uint32(b) != uint32(len(b)) || b[len(b)-1] != packEnd {
		r.bad = true
		return nil
	}
	declared, before := int(binary.LittleEndian.Uint16(b[4:])), len(items)
	items = r.grow(items, declared, len(b))
	inner := &reader{rest: b[packHeaderSize : len(b)-1], budget: r.budget, memory: r.memory, text: r.text, only74: r.only74}
	for len(inner.rest) > 0 && inner.allocate(itemSize) {
		items = append(items, inner.listpackEntry())
	}
	r.budget, r.text, r.nonPortable = inner.budget, inner.text, r.nonPortable || inner.nonPortable
	if n := len(items) - before; inner.bad || declared != packUnknownCount && declared != n {
		r.bad = true
	}
	return items
}

// grow reserves capacity for the declared item count of a listpack or ziplist, if that count is
// plausible for its size.
func (r *reader) grow(items [][]byte, declared, size int) [][]byte {
	if declared == packUnknownCount || declared > size/2 || declared*itemSize > r.budget {
		return items
	}
	return slices.Grow(items, declared)
}

// listpackEntry reads one listpack entry.
func (r *reader) listpackEntry() (item []byte) {
	whole := len(r.rest)
	switch first := r.byte(); {
	case first < 0x80:
		item = r.number(int64(first))
	case first < 0xc0:
		item = r.take(uint64(first & 0x3f))
	case first < 0xe0:
		n := int64(first&0x1f)<<8 | int64(r.byte())
		if n >= 1<<12 {
			n -= 1 << 13
		}
		item = r.number(n)
	case first < 0xf0:
		item = r.take(uint64(first&0xf)<<8 | uint64(r.byte()))
	case first == 0xf0:
		item = r.take(uint64(r.littleEndian(4)))
		r.failIf(len(item) > MaxValue)
	case first <= 0xf3:
		item = r.number(r.littleEndian(int(first) - 0xf1 + 2))
	case first == 0xf4:
		item = r.number(r.littleEndian(8))
	default:
		r.bad = true
	}
	var buf [5]byte
	size, short := whole-len(r.rest), false
	if isEdge(size) {
		r.nonPortable, short = true, !r.only74 && len(r.rest) > 0 && r.rest[0] != 0
	}
	back := appendBackLen(buf[:0], size, short)
	r.failIf(!bytes.Equal(r.take(uint64(len(back))), back))
	return item
}

// littleEndian reads a signed little-endian integer of size bytes. A 4-byte length may come out negative,
// which r.take then rejects.
func (r *reader) littleEndian(size int) int64 {
	var v uint64
	for i, c := range r.take(uint64(size)) {
		v |= uint64(c) << (8 * i)
	}
	shift := 64 - 8*size
	return int64(v<<shift) >> shift
}
