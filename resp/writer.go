// Package resp implements the Redis serialization protocol: a Writer and a Reader for RESP2 and
// RESP3 replies, the error texts that clients see, and key hash slots. It knows nothing about
// sockets or commands.
package resp

import (
	"strconv"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Writer appends RESP2 or RESP3 replies to a buffer. The zero Writer writes RESP2. A nil *Writer
// discards everything, so followers and log replay can run the same handlers without paying for
// replies.
type Writer struct {
	buf         []byte
	proto       int  // 3 for RESP3; anything else means RESP2
	longDoubles bool // see LongDoubles
	limit       int  // see Limit
	over        bool // the limit was exceeded
	// See Record.
	recording, keepAll bool
	// See SetGuard.
	refused bool
	guard   Guard
	copies  int // see SetCopies
}

// NewWriter returns a Writer for protocol 2 or 3 that appends to buf[:0].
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
		w.buf, w.proto, w.over, w.refused = w.buf[:0], proto, false, false
	}
}

// Limit caps the output at about n bytes; 0 means no limit. Once the limit is exceeded, Over
// reports true, the contents are invalid, and large writes are dropped until Reset.
func (w *Writer) Limit(n int) { w.limit = n }

// Over reports whether the limit was exceeded, or the Guard has refused memory.
func (w *Writer) Over() bool { return w != nil && (w.over || w.refused) && !w.recording }

// admit checks n more bytes against the limit and reports whether to write them.
func (w *Writer) admit(n int) bool {
	if w == nil {
		return false
	}
	if w.limit != 0 && len(w.buf)+n > w.limit {
		w.over = true
	}
	return !w.over || w.keepAll
}

// discarding reports whether output is being discarded. Small writes check it instead of calling
// admit, so the limit applies to them only in a recording.
func (w *Writer) discarding() bool {
	return w == nil || w.recording && !w.keepAll && len(w.buf) > w.limit
}

// Part returns a scratch Writer for elements whose count is not known in advance. Use Join to
// append them to w.
func (w *Writer) Part() *Writer {
	if w == nil {
		return nil
	}
	return &Writer{proto: w.proto, longDoubles: w.longDoubles, limit: w.limit, recording: w.recording, keepAll: w.keepAll, guard: w.guard}
}

// Join appends the contents of a Writer returned by Part.
func (w *Writer) Join(part *Writer) {
	if part != nil && part.over {
		w.over = true
	}
	if part.Refused() {
		w.refused = true
	}
	w.Raw(part.Bytes())
}

// Proto returns the protocol version, 2 or 3. A handler whose reply shape depends on the version
// must use the In method instead, or its recording would be valid only for RESP3.
func (w *Writer) Proto() int {
	if w != nil && w.proto == 3 {
		return 3
	}
	return 2
}

// SetProto sets the protocol for subsequent writes.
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
	if w == nil {
		return
	}
	// The reply was refused, so memory is short. Free the large buffer now: what remains is a short reply, and no
	// client is charged for the capacity behind a short reply.
	if w.refused && mark <= bigcopy.Chunk {
		w.buf = append([]byte{}, w.buf[:mark]...)
	}
	w.buf, w.refused = w.buf[:mark], false
}

// Grow reserves capacity for n more bytes.
func (w *Writer) Grow(n int) {
	if w.admit(n) && w.fits(n) {
		w.buf = bigcopy.Grow(w.buf, n)
	}
}

// Raw appends bytes that are already RESP-encoded.
func (w *Writer) Raw(b []byte) {
	if w.admit(len(b)) && w.fits(len(b)) {
		w.buf = bigcopy.Append(w.buf, b)
	}
}

// Simple writes a simple string. s must not contain CR or LF.
func (w *Writer) Simple(s string) {
	if !w.discarding() && w.fits(len(s)) {
		w.buf = appendLine(append(w.buf, '+'), s)
	}
}

// OK writes +OK.
func (w *Writer) OK() { w.Simple("OK") }

// Error writes an error reply. As in Redis, trailing CR and LF are dropped, and any other CR or LF
// becomes a space.
func (w *Writer) Error(e Error) {
	if w.discarding() {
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

// Bool writes 1 or 0 in RESP2, and #t or #f in RESP3. Most yes-or-no replies in Redis 7 are
// integers instead.
func (w *Writer) Bool(b bool) {
	switch {
	case w.discarding(), !w.fits(0):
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
	if w.admit(len(b)) && w.fits(len(b)) {
		w.header('$', int64(len(b)))
		w.buf = appendLine(w.buf, b)
	}
}

// Scratch returns an empty buffer in the unused capacity of w, which may be none. The caller can build a value
// there instead of allocating one. The next write to w overwrites the buffer, unless it is Bulk of that value.
func (w *Writer) Scratch() []byte {
	const maxHeader = len("$9223372036854775807\r\n")
	if w == nil || cap(w.buf)-len(w.buf) < maxHeader {
		return nil
	}
	start := len(w.buf) + maxHeader
	return w.buf[start:start]
}

// BulkParts writes the concatenation of parts as a bulk string.
func (w *Writer) BulkParts(parts [][]byte) {
	n := 0
	for _, part := range parts {
		n += len(part)
	}
	if !w.admit(n) || !w.fits(n) {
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
	if w.admit(len(s)) && w.fits(len(s)) {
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

// Verbatim writes text with a three-letter format, such as "txt": a verbatim string in RESP3, a
// bulk string in RESP2.
func (w *Writer) Verbatim(format, s string) {
	if w.discarding() || !w.fits(len(s)) {
		return
	}
	if w.proto != 3 {
		w.BulkString(s)
		return
	}
	w.header('=', int64(len(s)+4))
	w.buf = append(append(append(append(w.buf, format...), ':'), s...), '\r', '\n')
}

// Double writes f, formatted as Redis does: a double in RESP3, a bulk string in RESP2.
func (w *Writer) Double(f float64) {
	if !w.admit(0) || !w.fits(0) {
		return
	}
	var tmp [32]byte
	text := tmp[:0]
	if w.longDoubles {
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

// LongDoubles controls whether Double writes 17 digits, as Redis did before 7.2.
func (w *Writer) LongDoubles(on bool) {
	if w != nil {
		w.longDoubles = on
	}
}

// BigNumber writes an integer of any size, given as its decimal text: a big number in
// RESP3, a bulk string in RESP2.
func (w *Writer) BigNumber(text string) {
	if w.discarding() || !w.fits(len(text)) {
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
	if w != nil && w.recording {
		w.header('*', -1)
	} else {
		w.null("*-1\r\n")
	}
}

func (w *Writer) null(resp2 string) {
	switch {
	case w.discarding(), !w.fits(0):
	case w.proto == 3:
		w.buf = append(w.buf, "_\r\n"...)
	default:
		w.buf = append(w.buf, resp2...)
	}
}

// Array writes the header of an array. The caller then writes n elements.
func (w *Writer) Array(n int) { w.header('*', int64(n)) }

// Map writes the header for n pairs: a map in RESP3, an array of 2n elements in RESP2.
func (w *Writer) Map(n int) { w.aggregate('%', n, 2*n) }

// Set writes the header for n members: a set in RESP3, an array in RESP2.
func (w *Writer) Set(n int) { w.aggregate('~', n, n) }

// Push writes the header for an out-of-band message of n elements: a push in RESP3, an array in
// RESP2.
func (w *Writer) Push(n int) { w.aggregate('>', n, n) }

// Attribute writes the header for n pairs that describe the following reply. It must be used only
// in RESP3.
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

// appendLine appends text and CRLF.
func appendLine[T bigcopy.Text](buf []byte, text T) []byte {
	if len(buf)+len(text) <= bigcopy.Chunk {
		return append(append(buf, text...), '\r', '\n')
	}
	return append(bigcopy.Append(bigcopy.Grow(buf, len(text)+2), text), '\r', '\n')
}

func (w *Writer) header(kind byte, n int64) {
	if !w.admit(0) || !w.fits(0) {
		return
	}
	w.buf = append(w.buf, kind)
	w.buf = strconv.AppendInt(w.buf, n, 10)
	w.buf = append(w.buf, '\r', '\n')
}
