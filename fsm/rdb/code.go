package rdb

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// The two upper bits of a length's first byte say how long the length is. Source:
// redis/src/rdb.h.
const (
	len6   = 0 // the other 6 bits
	len14  = 1 // those 6 and the next byte, big-endian
	len32  = 0x80
	len64  = 0x81
	number = 3 // not a length: the other bits are one of the codes of a string
)

// The codes of strings that are stored in another form.
const (
	codeInt8 = iota
	codeInt16
	codeInt32
	codeLZF
)

func appendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, len14<<6|byte(n>>8), byte(n))
	case n <= 1<<32-1:
		return binary.BigEndian.AppendUint32(append(dst, len32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, len64), n)
}

// writer appends a payload, or the next part of a file.
type writer struct {
	b     []byte
	start int
	lzf   compressor
	file  *File // takes what has gathered in b; nil for a payload
}

// newWriter begins a payload with this form.
func newWriter(dst []byte, form byte) *writer {
	return &writer{b: append(dst, form), start: len(dst)}
}

// end closes the payload.
func (w *writer) end(version uint16) []byte {
	w.b = binary.LittleEndian.AppendUint16(reserve(w.b, footer), version)
	return binary.LittleEndian.AppendUint64(w.b, checksum(w.b[w.start:]))
}

// maxHead is more bytes than come between two strings: a code, lengths, and a score or a time.
const maxHead = 64

// reserve makes room for n bytes in a long buffer, which append would copy without preemption.
func reserve(b []byte, n int) []byte {
	if len(b) <= bigcopy.Chunk {
		return b
	}
	return bigcopy.Grow(b, n)
}

// more is called between the items of a value, so that a file's need not fit in memory. It
// says whether there is a point in writing more.
func (w *writer) more() bool { return w.file == nil || w.file.spill() }

func (w *writer) length(n uint64) { w.b = appendLength(w.b, n) }

// string writes a string: as a number if it is the text of a small one, compressed if
// that makes it shorter. Source: redis/src/rdb.c:rdbSaveRawString.
func (w *writer) string(s []byte) {
	if w.file != nil && len(s) > longString {
		w.length(uint64(len(s)))
		w.file.raw(s)
		return
	}
	w.b = reserve(w.b, maxHead)
	if len(s) <= 11 {
		if n, ok := decimal.ParseInt(s); ok && n == int64(int32(n)) {
			w.b = appendInteger(w.b, n)
			return
		}
	}
	if len(s) > 20 {
		if packed := w.lzf.compress(s); packed != nil {
			w.b = append(w.b, number<<6|codeLZF)
			w.length(uint64(len(packed)))
			w.length(uint64(len(s)))
			w.b = bigcopy.Append(w.b, packed)
			return
		}
	}
	w.length(uint64(len(s)))
	w.b = bigcopy.Append(w.b, s)
}

// strings writes a count and that many strings.
func (w *writer) strings(n int, each func(fn func(s []byte) bool)) {
	w.length(uint64(n))
	each(func(s []byte) bool {
		w.string(s)
		return w.more()
	})
}

func appendInteger(dst []byte, n int64) []byte {
	switch {
	case n == int64(int8(n)):
		return append(dst, number<<6+codeInt8, byte(n))
	case n == int64(int16(n)):
		return binary.LittleEndian.AppendUint16(append(dst, number<<6|codeInt16), uint16(n))
	}
	return binary.LittleEndian.AppendUint32(append(dst, number<<6|codeInt32), uint32(n))
}

// reader reads the inside of a payload, which may come from anywhere. At the first
// invalid thing it becomes bad. What it returns after that means nothing.
type reader struct {
	rest []byte
	room int // bytes that it may still allocate
	bad  bool
	text []byte // for the texts of numbers

	only74 bool   // see Decode74
	odd    bool   // a listpack had an edge (see appendBack), or was a node without entries
	parts  *parts // nil if the value is wanted whole
}

// refuse makes the reader bad if is says that the data is invalid. The argument may
// itself read: it is evaluated first, so an error found there is not lost.
func (r *reader) refuse(is bool) { r.bad = r.bad || is }

// take returns the next n bytes.
func (r *reader) take(n uint64) []byte {
	if r.bad || n > uint64(len(r.rest)) {
		r.bad = true
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

// lengthOr reads a length, or the code of a string.
func (r *reader) lengthOr() (n uint64, code bool) {
	first := r.byte()
	switch first >> 6 {
	case len6:
		return uint64(first), false
	case len14:
		return uint64(first&0x3f)<<8 | uint64(r.byte()), false
	case number:
		return uint64(first & 0x3f), true
	}
	switch first {
	case len32:
		if b := r.take(4); b != nil {
			return uint64(binary.BigEndian.Uint32(b)), false
		}
	case len64:
		if b := r.take(8); b != nil {
			return binary.BigEndian.Uint64(b), false
		}
	}
	r.bad = true
	return 0, false
}

func (r *reader) length() uint64 {
	n, code := r.lengthOr()
	r.refuse(code)
	return n
}

// count reads how many things follow. Each takes at least size bytes, so the payload's
// length limits what is allocated for them.
func (r *reader) count(size int) int {
	n := r.length()
	if r.bad || n > uint64(len(r.rest)/size) {
		r.bad = true
		return 0
	}
	return int(n)
}

// string reads a string. It may point into the payload. No snapshot with a longer one than
// MaxValue could be loaded.
func (r *reader) string() []byte { return r.stringUpTo(MaxValue) }

// packedString reads a string that is a listpack, which is longer than its longest item.
func (r *reader) packedString() []byte { return r.stringUpTo(math.MaxInt32) }

func (r *reader) stringUpTo(most uint64) []byte {
	n, code := r.lengthOr()
	if !code {
		r.refuse(n > most)
		return r.take(n)
	}
	var b []byte
	switch n {
	case codeInt8:
		return r.number(int64(int8(r.byte())))
	case codeInt16:
		if b = r.take(2); b != nil {
			return r.number(int64(int16(binary.LittleEndian.Uint16(b))))
		}
	case codeInt32:
		if b = r.take(4); b != nil {
			return r.number(int64(int32(binary.LittleEndian.Uint32(b))))
		}
	case codeLZF:
		packed, size := r.length(), r.length()
		if b = r.take(packed); b != nil && size <= most && r.allocate(size) {
			if b = decompress(b, int(size)); b != nil {
				return b
			}
		}
	}
	r.bad = true
	return nil
}

// number returns the text of a number.
func (r *reader) number(n int64) []byte {
	const longest, many = 20, 50
	if !r.allocate(longest) {
		return nil
	}
	if cap(r.text)-len(r.text) < longest {
		r.text = make([]byte, 0, longest*many)
	}
	start := len(r.text)
	r.text = strconv.AppendInt(r.text, n, 10)
	return r.text[start:len(r.text):len(r.text)]
}

// allocate takes n bytes from the room, if there are as many.
func (r *reader) allocate(n uint64) bool {
	if r.bad || n > uint64(r.room) {
		r.bad = true
		return false
	}
	r.room -= int(n)
	return true
}

// strings reads a count and that many strings, times each.
func (r *reader) strings(o *Object, each int) {
	n := r.count(each)
	if r.parts == nil {
		if r.refuse(n*each*itemSize > r.room); r.bad {
			return
		}
		o.Items = make([][]byte, 0, n*each)
	}
	for ; n > 0 && r.more(o, uint64(each)*itemSize); n-- {
		for range each {
			o.Items = append(o.Items, r.string())
		}
	}
}

// itemSize is the memory that an item's header takes.
const itemSize = 24
