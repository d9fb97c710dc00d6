package rdb

import "encoding/binary"

// ziplist reads a ziplist, the predecessor of the listpack, and appends its entries to items.
// Source: redis/src/ziplist.c.
//
//	ziplist: total bytes (4) | offset of last entry (4) | entry count (2) | entries | 0xff
//	entry:   size of previous entry | encoding | data
func (r *reader) ziplist(items [][]byte) [][]byte {
	const head = 4 + 4 + 2
	b := r.string()
	if r.bad || len(b) < head+1 || binary.LittleEndian.Uint32(b) != uint32(len(b)) || b[len(b)-1] != packEnd {
		r.bad = true
		return nil
	}
	tail, declared, before := int(binary.LittleEndian.Uint32(b[4:])), int(binary.LittleEndian.Uint16(b[8:])), len(items)
	items = r.grow(items, declared, len(b))
	inner := &reader{rest: b[head : len(b)-1], budget: r.budget, memory: r.memory, text: r.text}
	size, last := 0, tail
	for len(inner.rest) > 0 && inner.allocate(itemSize) {
		last = len(b) - 1 - len(inner.rest)
		inner.failIf(inner.prevSize() != size)
		items = append(items, inner.ziplistEntry())
		size = len(b) - 1 - len(inner.rest) - last
	}
	r.budget, r.text = inner.budget, inner.text
	if n := len(items) - before; inner.bad || declared != packUnknownCount && declared != n || last != tail || tail > len(b)-1 {
		r.bad = true
	}
	return items
}

// prevSize reads the size of the previous entry. Like Redis, it accepts a small size in the long
// encoding, which Redis itself wrote.
func (r *reader) prevSize() int {
	n := r.byte()
	r.failIf(n == packEnd)
	if n == 0xfe {
		return int(uint32(r.littleEndian(4)))
	}
	return int(n)
}

// ziplistEntry reads the encoding and data of a ziplist entry.
func (r *reader) ziplistEntry() []byte {
	first := r.byte()
	switch first >> 6 {
	case 0:
		return r.take(uint64(first))
	case 1:
		return r.take(uint64(first&0x3f)<<8 | uint64(r.byte()))
	case 2:
		if b := r.take(4); b != nil && first == 0x80 {
			return r.take(uint64(binary.BigEndian.Uint32(b)))
		}
		r.bad = true
		return nil
	}
	size := 0
	switch first {
	case 0xc0:
		size = 2
	case 0xd0:
		size = 4
	case 0xe0:
		size = 8
	case 0xf0:
		size = 3
	case 0xfe:
		size = 1
	default:
		if first < 0xf1 || first > 0xfd {
			r.bad = true
		}
		return r.number(int64(first) - 0xf1)
	}
	return r.number(r.littleEndian(size))
}

// zipmapLong marks a four-byte length in a zipmap.
const zipmapLong = 0xfe

// zipmap reads the compact hash encoding of Redis 2.4: a count, then length-prefixed fields and
// values, with padding after each value. Source: redis/src/zipmap.c.
func (r *reader) zipmap() (items [][]byte) {
	b := r.string()
	if r.bad || len(b) < 2 || b[len(b)-1] != packEnd {
		r.bad = true
		return nil
	}
	inner := &reader{rest: b[1 : len(b)-1], budget: r.budget, memory: r.memory}
	size := func() uint64 {
		n := inner.byte()
		if n == packEnd {
			inner.bad = true
		} else if n == zipmapLong {
			long := uint64(uint32(inner.littleEndian(4)))
			inner.failIf(long < zipmapLong) // Redis parses such a length inconsistently
			return long
		}
		return uint64(n)
	}
	for len(inner.rest) > 0 && inner.allocate(2*itemSize) {
		field := inner.take(size())
		n := size()
		free := uint64(inner.byte())
		items = append(items, field, inner.take(n))
		inner.take(free)
	}
	const uncounted = zipmapLong // the count saturates here
	r.budget = inner.budget
	r.failIf(inner.bad || b[0] != uncounted && int(b[0]) != len(items)/2)
	return items
}
