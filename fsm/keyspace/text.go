package keyspace

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Text is the value of a string key. It aliases the stored bytes, so it is cheap to pass and valid
// until the key next changes. The zero Text is the empty string.
type Text struct {
	short []byte
	long  *rope // nil if the string is short
}

// Len returns the length in bytes.
func (t Text) Len() int {
	if t.long != nil {
		return t.long.size
	}
	return len(t.short)
}

// AppendTo appends the bytes in [from, to) to dst.
func (t Text) AppendTo(dst []byte, from, to int) []byte {
	if t.long != nil {
		return t.long.appendTo(dst, from, to)
	}
	return append(dst, t.short[from:to]...)
}

// Each calls fn with each chunk of the text, in order.
func (t Text) Each(fn func(chunk []byte)) {
	if t.long != nil {
		t.long.each(0, t.long.size, fn)
	} else if len(t.short) > 0 {
		fn(t.short)
	}
}

// ChunkSize is the length up to which a Text consists of one chunk.
const ChunkSize = chunkSize

// Chunk returns the contiguous bytes that start at index at, or nil at the end.
func (t Text) Chunk(at int) []byte {
	switch {
	case at >= t.Len():
		return nil
	case t.long != nil:
		return t.long.chunks[at/chunkSize].data[at%chunkSize:]
	}
	return t.short[at:]
}

// String returns a copy of the whole text.
func (t Text) String() string {
	if t.long != nil {
		var s strings.Builder
		s.Grow(t.long.size)
		t.Each(func(chunk []byte) { bigcopy.Write(&s, chunk) })
		return s.String()
	}
	return string(t.short)
}

// Bulk writes the text as a bulk string.
func (t Text) Bulk(w *resp.Writer) { t.BulkRange(w, 0, t.Len()) }

// BulkRange writes the bytes in [from, to) as a bulk string.
func (t Text) BulkRange(w *resp.Writer, from, to int) {
	switch {
	case w == nil:
	case t.long == nil:
		w.Bulk(t.short[from:to])
	default:
		w.Grow(to - from + 24) // plus the length line and the final CRLF
		w.Raw(append(strconv.AppendInt([]byte{'$'}, int64(to-from), 10), '\r', '\n'))
		t.long.each(from, to, w.Raw)
		w.Raw([]byte("\r\n"))
	}
}

// Int parses the text as an integer in Redis's canonical form.
func (t Text) Int() (n int64, ok bool) {
	if t.long != nil {
		return 0, false // longer than any integer
	}
	return decimal.ParseInt(t.short)
}

// embstrMax is the longest string that Redis allocates together with its header
// (redis/src/object.c: OBJ_ENCODING_EMBSTR_SIZE_LIMIT).
const embstrMax = 44

// Encoding returns the name that OBJECT ENCODING reports.
func (t Text) Encoding() string {
	if _, ok := t.Int(); ok {
		return "int"
	}
	if t.Len() <= embstrMax {
		return "embstr"
	}
	return "raw"
}

// Bytes returns the text as one slice, valid until the next write.
func (t Text) Bytes() []byte {
	if first := t.Chunk(0); len(first) == t.Len() {
		return first
	}
	b := make([]byte, 0, t.Len())
	t.Each(func(chunk []byte) { b = resp.AppendInSteps(b, chunk) })
	return b
}
