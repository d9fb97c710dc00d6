package rdb

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp/decimal"
)

// SetPayload returns the payload of a set of n members. If integers is set, each must yield them in
// ascending order.
func SetPayload(m *workmem.Meter, integers bool, n int, each func(fn func(member []byte) bool)) []byte {
	if integers {
		w := newWriter(m, formIntset)
		w.string(intset(n, each))
		return w.end(Version)
	}
	w := newWriter(m, formSet)
	w.strings(n, each)
	return w.end(Version)
}

// intset encodes an intset: element width (4 bytes), count (4 bytes) and the sorted integers.
// Source: redis/src/intset.c.
func intset(n int, each func(fn func(member []byte) bool)) []byte {
	numbers, size := make([]int64, 0, n), 2
	each(func(member []byte) bool {
		v, _ := decimal.ParseInt(member)
		numbers = append(numbers, v)
		switch {
		case v != int64(int32(v)):
			size = 8
		case v != int64(int16(v)):
			size = max(size, 4)
		}
		return true
	})
	b := binary.LittleEndian.AppendUint32(nil, uint32(size))
	b = binary.LittleEndian.AppendUint32(b, uint32(n))
	for _, v := range numbers {
		b = append(b, binary.LittleEndian.AppendUint64(nil, uint64(v))[:size]...)
	}
	return b
}

func (r *reader) set(form byte, o *Object) {
	switch form {
	case formSet:
		r.strings(o, 1)
	case formSetListpack:
		o.Items = r.listpack(nil)
	case formIntset:
		o.Items = r.intset()
	}
}

func (r *reader) intset() (items [][]byte) {
	b := r.string()
	if r.bad || len(b) < 8 {
		r.bad = true
		return nil
	}
	size, n := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	if size != 2 && size != 4 && size != 8 || uint64(len(b)-8) != uint64(size)*uint64(n) || !r.allocate(uint64(n)*itemSize) {
		r.bad = true
		return nil
	}
	inner := &reader{rest: b[8:]}
	items = make([][]byte, 0, n)
	last := int64(0)
	for i := range n {
		v := inner.littleEndian(int(size))
		if i > 0 && v <= last {
			r.bad = true
			return nil
		}
		items, last = append(items, r.number(v)), v
	}
	return items
}
