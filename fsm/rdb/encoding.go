package rdb

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// The top two bits of a length's first byte select its encoding. Source: redis/src/rdb.h.
const (
	len6       = 0 // the remaining 6 bits
	len14      = 1 // the remaining 6 bits and the next byte, big-endian
	len32      = 0x80
	len64      = 0x81
	lenEncoded = 3 // not a length: the remaining bits are a string encoding
)

// Special string encodings.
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

// writer encodes a payload or part of a file.
type writer struct {
	b     []byte
	start int
	lzf   compressor
	file  *File // drains b; nil for a payload

	memory   *workmem.Meter // may be nil
	reserved int            // the capacity of b, once it is large
}

// newWriter starts a payload of the given form. The payload is invalid if m refuses memory.
func newWriter(m *workmem.Meter, form byte) *writer {
	return &writer{b: []byte{form}, memory: m}
}

// end appends the version and checksum and returns the payload.
func (w *writer) end(version uint16) []byte {
	w.b = binary.LittleEndian.AppendUint16(w.b, version)
	return binary.LittleEndian.AppendUint64(w.b, checksum(w.b[w.start:]))
}

// maxHeaderSize is the maximum number of bytes written between two strings: an opcode, lengths, and
// a score or time.
const maxHeaderSize = 64

// reserve ensures that a large buffer has space for n more bytes and the headers after them. Unlike
// append, it copies the buffer in chunks, so the goroutine can be preempted. If the memory is refused, it
// discards the contents.
func (w *writer) reserve(n int) bool {
	need := len(w.b) + n + 2*maxHeaderSize
	if need <= max(bigcopy.Chunk, w.reserved) {
		return true
	}
	size := max(need+bigcopy.Chunk/16, w.reserved+w.reserved/4)
	if !w.memory.Reserve(size) {
		w.b = w.b[:0]
		return false
	}
	w.memory.Release(w.reserved)
	w.b, w.reserved = bigcopy.Append(make([]byte, 0, size), w.b), size
	return true
}

func (w *writer) append(s []byte) {
	if w.reserve(len(s)) {
		w.b = bigcopy.Append(w.b, s)
	}
}

// more must be called between the items of a value, so that a file can flush. It reports whether
// writing should continue.
func (w *writer) more() bool { return !w.memory.Exceeded() && (w.file == nil || w.file.flushIfFull()) }

func (w *writer) length(n uint64) { w.b = appendLength(w.b, n) }

// string writes s, as an integer if it is a small number, or compressed if that saves space.
// Source: redis/src/rdb.c:rdbSaveRawString.
func (w *writer) string(s []byte) {
	if w.file != nil && len(s) > longString {
		w.length(uint64(len(s)))
		w.file.raw(s)
		return
	}
	if !w.reserve(0) || !w.memory.Reserve(len(s)) { // for the compressor
		return
	}
	defer w.memory.Release(len(s))
	if len(s) <= 11 {
		if n, ok := decimal.ParseInt(s); ok && n == int64(int32(n)) {
			w.b = appendInteger(w.b, n)
			return
		}
	}
	if len(s) > 20 {
		if packed := w.lzf.compress(s); packed != nil {
			w.b = append(w.b, lenEncoded<<6|codeLZF)
			w.length(uint64(len(packed)))
			w.length(uint64(len(s)))
			w.append(packed)
			return
		}
	}
	w.length(uint64(len(s)))
	w.append(s)
}

// strings writes the count n and then the strings.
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
		return append(dst, lenEncoded<<6+codeInt8, byte(n))
	case n == int64(int16(n)):
		return binary.LittleEndian.AppendUint16(append(dst, lenEncoded<<6|codeInt16), uint16(n))
	}
	return binary.LittleEndian.AppendUint32(append(dst, lenEncoded<<6|codeInt32), uint32(n))
}

// reader decodes an untrusted payload. The first error sets bad, after which results are
// meaningless.
type reader struct {
	rest   []byte
	budget int            // remaining allocation budget in bytes
	memory *workmem.Meter // holds the current part; may be nil
	bad    bool
	text   []byte // backing store for formatted integers

	tooLarge    bool   // bad was set because the budget ran out
	only74      bool   // see Decode74
	nonPortable bool   // saw an edge item (see appendBackLen) or an empty stream node
	parts       *parts // nil when decoding the whole value at once
}

// failIf marks the reader bad if cond is true. It never clears the flag, so an error from a read
// made while evaluating cond is preserved.
func (r *reader) failIf(cond bool) { r.bad = r.bad || cond }

// take consumes the next n bytes.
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

// lengthOrEncoding reads a length. If code is true, n is instead the code of a special string
// encoding.
func (r *reader) lengthOrEncoding() (n uint64, code bool) {
	first := r.byte()
	switch first >> 6 {
	case len6:
		return uint64(first), false
	case len14:
		return uint64(first&0x3f)<<8 | uint64(r.byte()), false
	case lenEncoded:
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
	n, code := r.lengthOrEncoding()
	r.failIf(code)
	return n
}

// count reads an item count. Each item takes at least size bytes, so the payload length bounds
// allocations.
func (r *reader) count(size int) int {
	n := r.length()
	if r.bad || n > uint64(len(r.rest)/size) {
		r.bad = true
		return 0
	}
	return int(n)
}

// string reads a string, which may alias the payload. It rejects strings above MaxValue, which a
// snapshot could not reload.
func (r *reader) string() []byte { return r.stringUpTo(MaxValue) }

// packedString reads a listpack, which may exceed MaxValue because of its overhead.
func (r *reader) packedString() []byte { return r.stringUpTo(math.MaxInt32) }

func (r *reader) stringUpTo(limit uint64) []byte {
	n, code := r.lengthOrEncoding()
	if !code {
		r.failIf(n > limit)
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
		if b = r.take(packed); b != nil && size <= limit && r.allocateUnpacked(size, packed) {
			if b = decompress(b, int(size)); b != nil {
				return b
			}
		}
	}
	r.bad = true
	return nil
}

// number formats n as text.
func (r *reader) number(n int64) []byte {
	const maxIntLen, batch = 20, 50
	if !r.allocate(maxIntLen) {
		return nil
	}
	if cap(r.text)-len(r.text) < maxIntLen {
		r.text = make([]byte, 0, maxIntLen*batch)
	}
	start := len(r.text)
	r.text = strconv.AppendInt(r.text, n, 10)
	return r.text[start:len(r.text):len(r.text)]
}

// allocate charges n bytes to the budget and reports whether they fit.
func (r *reader) allocate(n uint64) bool {
	if r.bad || n > uint64(r.budget) || !r.memory.Reserve(int(n)) {
		r.bad = true
		return false
	}
	r.budget -= int(n)
	return true
}

// allocateUnpacked is allocate for a compressed string, whose declared size may be impossible.
func (r *reader) allocateUnpacked(size, packed uint64) bool {
	r.tooLarge = size > uint64(r.budget) && size <= packed*lzfMaxRatio
	return r.allocate(size)
}

// strings reads a count of elements, each made of perElement strings, and appends the strings to
// o.Items.
func (r *reader) strings(o *Object, perElement int) {
	n := r.count(perElement)
	if r.parts == nil {
		if r.failIf(n*perElement*itemSize > r.budget); r.bad {
			return
		}
		o.Items = make([][]byte, 0, n*perElement)
	}
	for ; n > 0 && r.more(o, uint64(perElement)*itemSize); n-- {
		for range perElement {
			o.Items = append(o.Items, r.string())
		}
	}
}

// itemSize is the size of a slice header.
const itemSize = 24
