package keyspace

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Type is the type of a value. The numbers are part of the snapshot's format.
type Type byte

// The types of Redis.
const (
	String Type = iota
	List
	Set
	ZSet
	Hash
	Stream
)

// String is the type's name in the reply of TYPE and in SCAN's TYPE option.
func (t Type) String() string {
	names := [...]string{"string", "list", "set", "zset", "hash", "stream"}
	if int(t) < len(names) {
		return names[t]
	}
	return "unknown"
}

// Value is a value that is too large for a table entry or that changes in place: a
// Collection or a long string.
type Value interface {
	Type() Type
	// Encoding is the reply of OBJECT ENCODING. It depends only on replicated state.
	Encoding() string
	// Size estimates the value's memory in bytes. It must be the same on every replica,
	// and fast.
	Size() int
	// Clone returns an equal value that may be changed without affecting the receiver.
	// The receiver never changes again. Another goroutine may read it while the clone is
	// changed. Clone must be much faster than a full copy.
	Clone() Value
	// Track has all changes from now on noted in a log that is on, so that they can be
	// taken back.
	Track(log *dict.Log)
}

// Text is the value of a string key. It refers to the stored bytes, so it is cheap to
// pass, and valid until the next change of the key. The zero Text is the empty string.
type Text struct {
	short []byte
	long  *rope // nil if the string is short
}

// Len is the length in bytes.
func (t Text) Len() int {
	if t.long != nil {
		return t.long.size
	}
	return len(t.short)
}

// AppendTo appends the bytes from index from up to but not including to.
func (t Text) AppendTo(dst []byte, from, to int) []byte {
	if t.long != nil {
		return t.long.appendTo(dst, from, to)
	}
	return append(dst, t.short[from:to]...)
}

// Each calls fn with the pieces of the text in order.
func (t Text) Each(fn func(piece []byte)) {
	if t.long != nil {
		t.long.each(0, t.long.size, fn)
	} else if len(t.short) > 0 {
		fn(t.short)
	}
}

// Piece returns the bytes from index at on that are in one piece of memory. At the end it
// returns none.
func (t Text) Piece(at int) []byte {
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
		t.Each(func(piece []byte) { bigcopy.Write(&s, piece) })
		return s.String()
	}
	return string(t.short)
}

// Bulk writes the text as a bulk string.
func (t Text) Bulk(w *resp.Writer) { t.BulkRange(w, 0, t.Len()) }

// BulkRange writes the bytes from index from up to but not including to as a bulk string.
func (t Text) BulkRange(w *resp.Writer, from, to int) {
	switch {
	case w == nil:
	case t.long == nil:
		w.Bulk(t.short[from:to])
	default:
		w.Grow(to - from + 24) // the length's line and the last one
		w.Raw(append(strconv.AppendInt([]byte{'$'}, int64(to-from), 10), '\r', '\n'))
		t.long.each(from, to, w.Raw)
		w.Raw([]byte("\r\n"))
	}
}

// Int returns the integer that the text is, if it is written exactly as Redis writes it.
func (t Text) Int() (n int64, ok bool) {
	if t.long != nil {
		return 0, false // longer than any integer
	}
	return decimal.ParseInt(t.short)
}

// embstrMax is the longest string that Redis allocates together with its header
// (redis/src/object.c: OBJ_ENCODING_EMBSTR_SIZE_LIMIT).
const embstrMax = 44

func (t Text) encoding() string {
	if _, ok := t.Int(); ok {
		return "int"
	}
	if t.Len() <= embstrMax {
		return "embstr"
	}
	return "raw"
}
