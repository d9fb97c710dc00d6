// Package resp is the Redis serialization protocol on the wire: a Writer for
// RESP2 and RESP3 replies, a Reader for them, every error text that a client
// can see, and the hash slot of a key. It knows no sockets and no commands.
package resp

import (
	"strconv"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Writer appends replies to a buffer in RESP2 or RESP3 form. A nil *Writer discards
// everything. So followers and replays run the same handlers and pay nothing for replies.
// The zero Writer writes RESP2.
type Writer struct {
	buf   []byte
	proto int  // 3, or anything else for 2
	long  bool // see LongDoubles
	limit int  // see Limit
	over  bool // the limit was reached
	// records says that it makes a recording, whole that this goes on past the limit (see Record).
	records, whole bool
}

// NewWriter returns a Writer of protocol 2 or 3 that appends to buf[:0].
func NewWriter(proto int, buf []byte) *Writer {
	return &Writer{buf: buf[:0], proto: proto}
}

// Bytes returns what has been written. The slice is valid until the next write.
func (w *Writer) Bytes() []byte {
	if w == nil {
		return nil
	}
	return w.buf
}

// Reset empties the Writer, keeps its buffer, and sets the protocol.
func (w *Writer) Reset(proto int) {
	if w != nil {
		w.buf, w.proto, w.over = w.buf[:0], proto, false
	}
}

// Limit lets the Writer hold about n bytes, 0 for any number. Once more were written, it is Over:
// what it holds is of no use, and it takes nothing long until Reset.
func (w *Writer) Limit(n int) { w.limit = n }

// Over says that more was written than the limit allows.
func (w *Writer) Over() bool { return w != nil && w.over && !w.records }

// takes says whether n more bytes are to be written.
func (w *Writer) takes(n int) bool {
	if w == nil {
		return false
	}
	if w.limit != 0 && len(w.buf)+n > w.limit {
		w.over = true
	}
	return !w.over || w.whole
}

// drops says that nobody will read what is written. It is for what has no limit outside a recording.
func (w *Writer) drops() bool { return w == nil || w.records && !w.whole && len(w.buf) > w.limit }

// Part returns a Writer for elements whose number is only known at their end. Join appends them.
func (w *Writer) Part() *Writer {
	if w == nil {
		return nil
	}
	return &Writer{proto: w.proto, long: w.long, limit: w.limit, records: w.records, whole: w.whole}
}

// Join appends what was written to a Part.
func (w *Writer) Join(part *Writer) {
	if part != nil && part.over {
		w.over = true
	}
	w.Raw(part.Bytes())
}

// Proto returns the protocol, 2 or 3. A handler whose replies differ in shape must use In, or its
// recording would only be right for RESP3.
func (w *Writer) Proto() int {
	if w != nil && w.proto == 3 {
		return 3
	}
	return 2
}

// SetProto switches to RESP2 or RESP3 from here on.
func (w *Writer) SetProto(proto int) {
	if w != nil {
		w.proto = proto
	}
}

// Mark returns the position of the next write, for Truncate.
func (w *Writer) Mark() int {
	if w == nil {
		return 0
	}
	return len(w.buf)
}

// Truncate removes everything written since Mark returned mark.
func (w *Writer) Truncate(mark int) {
	if w != nil {
		w.buf = w.buf[:mark]
	}
}

// Grow makes room for n more bytes, so that data written in pieces is not copied again
// and again.
func (w *Writer) Grow(n int) {
	if w.takes(n) {
		w.buf = bigcopy.Grow(w.buf, n)
	}
}

// Raw appends bytes that are already in RESP form.
func (w *Writer) Raw(b []byte) {
	if w.takes(len(b)) {
		w.buf = bigcopy.Append(w.buf, b)
	}
}

// Simple writes a simple string; s holds no CR and no LF.
func (w *Writer) Simple(s string) {
	if !w.drops() {
		w.buf = appendLine(append(w.buf, '+'), s)
	}
}

// OK writes +OK.
func (w *Writer) OK() { w.Simple("OK") }

// Error writes an error reply. As in Redis, CR and LF become spaces, and are dropped at
// the end.
func (w *Writer) Error(e Error) {
	if w.drops() {
		return
	}
	for len(e) > 0 && (e[len(e)-1] == '\r' || e[len(e)-1] == '\n') {
		e = e[:len(e)-1]
	}
	w.buf = append(w.buf, '-')
	for i := 0; i < len(e); i++ {
		c := e[i]
		if c == '\r' || c == '\n' {
			c = ' '
		}
		w.buf = append(w.buf, c)
	}
	w.buf = append(w.buf, '\r', '\n')
}

// Int writes an integer.
func (w *Writer) Int(n int64) { w.header(':', n) }

// Bool writes 1 or 0 in RESP2 and #t or #f in RESP3. Few replies of Redis 7 are booleans:
// most yes-or-no answers are integers.
func (w *Writer) Bool(b bool) {
	switch {
	case w.drops():
	case w.proto != 3 && b:
		w.Int(1)
	case w.proto != 3:
		w.Int(0)
	case b:
		w.buf = append(w.buf, "#t\r\n"...)
	default:
		w.buf = append(w.buf, "#f\r\n"...)
	}
}

// Bulk writes a bulk string.
func (w *Writer) Bulk(b []byte) {
	if w.takes(len(b)) {
		w.header('$', int64(len(b)))
		w.buf = appendLine(w.buf, b)
	}
}

// BulkParts writes the concatenation of parts as a bulk string.
func (w *Writer) BulkParts(parts [][]byte) {
	n := 0
	for _, part := range parts {
		n += len(part)
	}
	if !w.takes(n) {
		return
	}
	w.header('$', int64(n))
	w.buf = bigcopy.Grow(w.buf, n+2)
	for _, part := range parts {
		w.buf = bigcopy.Append(w.buf, part)
	}
	w.buf = append(w.buf, '\r', '\n')
}

// BulkString writes a bulk string.
func (w *Writer) BulkString(s string) {
	if w.takes(len(s)) {
		w.header('$', int64(len(s)))
		w.buf = appendLine(w.buf, s)
	}
}

// BulkInt writes the decimal text of n as a bulk string.
func (w *Writer) BulkInt(n int64) {
	if w != nil {
		var tmp [20]byte
		w.Bulk(strconv.AppendInt(tmp[:0], n, 10))
	}
}

// Verbatim writes a text with a three-letter format ("txt", "mkd"): a verbatim
// string in RESP3, a bulk string in RESP2.
func (w *Writer) Verbatim(format, s string) {
	if w.drops() {
		return
	}
	if w.proto != 3 {
		w.BulkString(s)
		return
	}
	w.header('=', int64(len(s)+4))
	w.buf = append(append(append(append(w.buf, format...), ':'), s...), '\r', '\n')
}

// Double writes a double: ",3.1\r\n" in RESP3, a bulk string in RESP2, both in
// Redis's own text form.
func (w *Writer) Double(f float64) {
	if !w.takes(0) {
		return
	}
	var tmp [32]byte
	text := tmp[:0]
	if w.long {
		text = decimal.AppendLongDouble(text, f)
	} else {
		text = decimal.AppendDouble(text, f)
	}
	if w.proto != 3 {
		w.Bulk(text)
		return
	}
	w.buf = append(append(append(w.buf, ','), text...), '\r', '\n')
}

// LongDoubles turns on or off that Double writes 17 digits, as Redis before 7.2 does.
func (w *Writer) LongDoubles(on bool) {
	if w != nil {
		w.long = on
	}
}

// BigNumber writes an integer of any size, given as its decimal text: a big number in
// RESP3, a bulk string in RESP2.
func (w *Writer) BigNumber(text string) {
	if w.drops() {
		return
	}
	if w.proto != 3 {
		w.BulkString(text)
		return
	}
	w.buf = append(append(append(w.buf, '('), text...), '\r', '\n')
}

// Null writes a null: "_" in RESP3, the null bulk string ("$-1") in RESP2.
func (w *Writer) Null() { w.null("$-1\r\n") }

// NullArray writes a null: "_" in RESP3, the null array ("*-1") in RESP2.
func (w *Writer) NullArray() {
	if w != nil && w.records {
		w.header('*', -1)
	} else {
		w.null("*-1\r\n")
	}
}

func (w *Writer) null(resp2 string) {
	switch {
	case w.drops():
	case w.proto == 3:
		w.buf = append(w.buf, "_\r\n"...)
	default:
		w.buf = append(w.buf, resp2...)
	}
}

// Array announces n elements, which the caller writes next.
func (w *Writer) Array(n int) { w.header('*', int64(n)) }

// Map announces n pairs: a map in RESP3, an array of 2n in RESP2.
func (w *Writer) Map(n int) { w.aggregate('%', n, 2*n) }

// Set announces n members: a set in RESP3, an array in RESP2.
func (w *Writer) Set(n int) { w.aggregate('~', n, n) }

// Push announces an out-of-band message of n elements: a push in RESP3, an
// array in RESP2.
func (w *Writer) Push(n int) { w.aggregate('>', n, n) }

// Attribute announces n pairs that describe the reply after them. RESP2 has no
// attributes: write them in RESP3 only.
func (w *Writer) Attribute(n int) { w.header('|', int64(n)) }

func (w *Writer) aggregate(kind byte, n, flat int) {
	if w == nil {
		return
	}
	if w.proto == 3 {
		w.header(kind, int64(n))
	} else {
		w.header('*', int64(flat))
	}
}

// appendLine appends text and a line end.
func appendLine[T bigcopy.Text](buf []byte, text T) []byte {
	if len(buf)+len(text) <= bigcopy.Chunk {
		return append(append(buf, text...), '\r', '\n')
	}
	return append(bigcopy.Append(bigcopy.Grow(buf, len(text)+2), text), '\r', '\n')
}

func (w *Writer) header(kind byte, n int64) {
	if !w.takes(0) {
		return
	}
	if len(w.buf) > bigcopy.Chunk {
		w.buf = bigcopy.Grow(w.buf, 32)
	}
	w.buf = append(w.buf, kind)
	w.buf = strconv.AppendInt(w.buf, n, 10)
	w.buf = append(w.buf, '\r', '\n')
}
