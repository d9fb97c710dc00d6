// Package request stands between a socket and the RESP parser. It cuts the stream into
// whole commands, checks every length against Redis's limits, and takes memory only for
// bytes that have arrived. It hands over complete multibulk commands; inline commands are
// converted. It does not know what a command means.
package request

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// ProtocolError says why a stream can no longer be cut into commands. It is the text that
// Redis sends after "ERR Protocol error: ". The connection is then closed.
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Redis's texts (networking.c:processMultibulkBuffer, processInlineBuffer).
const (
	ErrMultibulkLength ProtocolError = "invalid multibulk length"
	ErrBulkLength      ProtocolError = "invalid bulk length"
	ErrBigInline       ProtocolError = "too big inline request"
	ErrBigCount        ProtocolError = "too big mbulk count string"
	ErrBigBulkCount    ProtocolError = "too big bulk count string"
	ErrQuotes          ProtocolError = "unbalanced quotes in request"
	ErrUnauthMultibulk ProtocolError = "unauthenticated multibulk length"
	ErrUnauthBulk      ProtocolError = "unauthenticated bulk length"
)

// ErrFull is what Fill returns when too much input is waiting for Next.
var ErrFull = errors.New("too much unread input")

// ErrQuery is what Next returns when a command announces more than Limits.MaxQuery.
var ErrQuery = errors.New("a command is longer than the query buffer limit")

// Limits are the limits for what a stream announces.
type Limits struct {
	// MaxBulk is the longest argument: proto-max-bulk-len.
	MaxBulk int64
	// MaxCommand is the longest command in bytes, including its framing. A longer one is
	// read and dropped, and its Frame says TooLarge.
	MaxCommand int64
	// MaxQuery is the longest command that is read at all, kept or dropped; 0 means no
	// limit. The stream ends as soon as a command announces more. Redis waits until that
	// many bytes have arrived.
	MaxQuery int64
	// Unauthenticated sets lower limits for clients that have not given a password yet.
	Unauthenticated bool
}

const (
	maxArgs       = 1024 * 1024 // multibulk count
	unauthArgs    = 10
	unauthBulk    = 16384
	maxLine       = 64 * 1024 // an inline command, or the line of a length
	firstBuffer   = 4 * 1024
	steadyBuffer  = 64 * 1024   // up to here, the buffer of a busy connection grows by itself
	keptBuffer    = 1024 * 1024 // a larger buffer is dropped once it is empty
	pipelineBytes = 1024 * 1024
	pipelineCount = 4096
	maxUnread     = 1024 * 1024 // Fill keeps no more than this for Next
)

// Frame is one whole command.
type Frame struct {
	// Raw is the command in multibulk form. Its capacity equals its length. It is valid
	// until the next call of Next.
	Raw []byte
	// Argc is the number of arguments, including the name; at least 1.
	Argc int
	// TooLarge marks a command beyond Limits.MaxCommand, which was dropped: Raw is nil.
	TooLarge bool
	// NoRoom marks a command that was dropped because other large commands use all the
	// memory that there is for them: Raw is nil.
	NoRoom bool
}

// Reader cuts one stream into commands.
type Reader struct {
	src    io.Reader
	late   LateReader // src, if it is one
	buf    []byte     // what has arrived; buf[start:] has not been handed over yet
	start  int        // where the current command begins
	frames []Frame
	filled bool   // the last read filled the buffer, so a larger one would be better
	last   int    // how much the buffer held when it was last emptied
	spare  bool   // the buffer was abandoned and must not be written to again
	place  *Place // counts the memory of a buffer above keptBuffer; nil if nobody counts it
	large  bool   // place counts something now
	parser

	held, room atomic.Int64 // what Held returns
}

// parser is how far the current command has been parsed.
type parser struct {
	pos      int   // the next byte to look at in buf
	argc     int   // arguments announced; 0 between commands
	left     int   // arguments still to come
	bulk     int64 // bytes of the current argument still to come, with its CRLF; 0 if its length comes next
	announce int64 // the command's size, as far as it is known
	skipping bool  // the command is dropped as it arrives, for its size or for noRoom
	noRoom   bool  // it is dropped because there is no memory for it
}

// NewReader returns a Reader of src.
func NewReader(src io.Reader) *Reader {
	late, _ := src.(LateReader)
	return &Reader{src: src, late: late}
}

// Share counts the memory of large commands in a Place. Call it before the first Next.
func (r *Reader) Share(p *Place) { r.place = p }

// Next returns all whole commands that have arrived. It reads from the source only if
// there is none, and returns at least one. The frames of earlier calls are no longer
// valid. After any error the stream is over.
func (r *Reader) Next(lim Limits) ([]Frame, error) {
	r.shrink()
	r.claim(cap(r.buf))
	for {
		frames, err := r.frame(lim)
		if len(frames) > 0 && r.large && !r.place.Keep() {
			return nil, io.ErrClosedPipe
		}
		if len(frames) > 0 || err != nil {
			return frames, err
		}
		if ok, err := r.readLate(); err != nil {
			return nil, err
		} else if ok {
			continue
		}
		if !r.makeRoom(false) {
			r.drop()
			continue
		}
		if err := r.read(); err != nil {
			return nil, err
		}
	}
}

// drop gives up the command that is arriving, because there is no memory for it.
func (r *Reader) drop() { r.skipping, r.noRoom, r.start = true, true, r.pos }

// Fill reads once from the source and keeps the input for the next call of Next. A
// caller that waits for something else uses it to notice that the client is gone. The
// frames of the last Next stay valid. Fill may run in its own goroutine while no other
// method runs.
func (r *Reader) Fill() error {
	if len(r.buf)-r.start >= maxUnread {
		return ErrFull
	}
	if ok, err := r.readLate(); ok || err != nil {
		return err
	}
	r.makeRoom(true) // never takes much, so it is not counted
	return r.read()
}

// Buffered returns how many bytes have arrived but were not handed over yet.
func (r *Reader) Buffered() int { return len(r.buf) - r.start }

// Held returns how many bytes of the buffer are in use (by frames and newer input) and
// how many are free. Any goroutine may call it.
func (r *Reader) Held() (used, free int) { return int(r.held.Load()), int(r.room.Load()) }

// tell updates what Held returns.
func (r *Reader) tell() {
	r.held.Store(int64(len(r.buf)))
	r.room.Store(int64(cap(r.buf) - len(r.buf)))
}

// Abandon promises never to write again to the memory of the last Next's frames, so that
// others may keep them.
func (r *Reader) Abandon() { r.spare = true }

// shrink empties the buffer, or drops it, if everything in it was handed over.
func (r *Reader) shrink() {
	if r.start < len(r.buf) {
		return
	}
	used := r.start
	if used > 0 {
		r.last = used
	}
	if c := cap(r.buf); r.spare || c > keptBuffer || c > steadyBuffer && used < c/4 {
		r.buf = nil
	}
	r.spare = false
	r.pos -= r.start
	r.start, r.buf = 0, r.buf[:0]
	r.tell()
}

// makeRoom makes room in the buffer for the next read. If the frames must stay valid
// (keep) or were abandoned, it never moves bytes within the buffer. It returns false if
// there is no memory.
func (r *Reader) makeRoom(keep bool) bool {
	unread, counts := len(r.buf)-r.start, !keep
	keep = keep || r.spare
	if r.buf != nil && len(r.buf) < cap(r.buf) && (r.start == 0 || keep) {
		r.filledGrow(unread)
		return true
	}
	size := cap(r.buf)
	switch {
	case size == 0:
		size = firstBuffer
	case unread*2 > size: // doubling: never more than twice what has arrived
		if size *= 2; size > keptBuffer {
			size = max(unread+firstBuffer, int(min(int64(size), r.needs(size/2))))
		}
	case size > keptBuffer && unread < size/4: // a large command has been handed over or dropped
		size = max(steadyBuffer, 2*unread)
	case r.filled && size < steadyBuffer:
		size *= 2
	}
	if counts && !r.claim(size) {
		return false
	}
	if size == cap(r.buf) && !keep {
		copy(r.buf, r.buf[r.start:])
		r.buf = r.buf[:unread]
	} else {
		next := make([]byte, 0, max(size, unread+firstBuffer))
		r.buf, r.spare = resp.AppendInSteps(next, r.buf[r.start:]), false
	}
	r.pos -= r.start
	r.start = 0
	return true
}

// claim counts a buffer of that size in the Place, if it is a large one. It returns
// false if there is no room for it.
func (r *Reader) claim(size int) bool {
	over := max(0, size-keptBuffer)
	if over == 0 && !r.large {
		return true
	}
	if !r.place.Take(int64(over)) {
		return false
	}
	r.large = over > 0
	return true
}

// needs is the size of the arriving command, as far as it is known. If more arguments
// follow, whose lengths are unknown, it is at least a quarter more than size.
func (r *Reader) needs(size int) int64 {
	if r.left > 1 {
		return max(r.announce, int64(size+size/4))
	}
	return r.announce
}

// filledGrow doubles an empty buffer that the last read had filled.
func (r *Reader) filledGrow(unread int) {
	if unread == 0 && r.start == 0 && r.filled && cap(r.buf) < steadyBuffer {
		r.buf = make([]byte, 0, cap(r.buf)*2)
		r.filled = false
	}
}

// read reads once from the source into the buffer.
func (r *Reader) read() error {
	for range 100 { // like bufio: a source that never returns anything is broken
		free := r.buf[len(r.buf):cap(r.buf)]
		n, err := r.src.Read(free)
		r.buf = r.buf[:len(r.buf)+n]
		r.filled = n == len(free)
		if n > 0 {
			r.tell()
			return nil // the next read returns the error again
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}

// frame cuts the input into commands. It returns an error only after the commands before
// it have been handed over.
func (r *Reader) frame(lim Limits) ([]Frame, error) {
	r.frames = r.frames[:0]
	size := 0
	for len(r.frames) < pipelineCount && size < pipelineBytes {
		f, ok, err := r.one(lim)
		if err != nil && len(r.frames) == 0 {
			return nil, err
		}
		if err != nil || !ok {
			break
		}
		size += len(f.Raw)
		r.frames = append(r.frames, f)
	}
	return r.frames, nil
}

// one returns the next command; ok is false if more must arrive first. An error does not
// move the position, so the next call finds the same error.
func (r *Reader) one(lim Limits) (f Frame, ok bool, err error) {
	for r.argc == 0 {
		if r.start == len(r.buf) {
			return f, false, nil
		}
		if r.buf[r.start] != '*' {
			f, ok, err = r.inline(lim)
		} else {
			ok, err = r.count(lim)
		}
		if err != nil || !ok || f.Argc > 0 {
			return f, ok, err
		}
	}
	for r.left > 0 {
		if r.bulk == 0 {
			if ok, err := r.length(lim); err != nil || !ok {
				return f, false, err
			}
		}
		if ok, err := r.payload(); err != nil || !ok {
			return f, false, err
		}
	}
	f = Frame{Argc: r.argc, TooLarge: r.skipping && !r.noRoom, NoRoom: r.noRoom}
	if !r.skipping {
		f.Raw = r.buf[r.start:r.pos:r.pos]
	}
	r.start = r.pos
	r.parser = parser{pos: r.pos}
	return f, true, nil
}

// count reads "*<n>\r\n". A count of zero or less is skipped without an error.
func (r *Reader) count(lim Limits) (ok bool, err error) {
	n, next, ok, err := r.number(r.start+1, ErrBigCount, ErrMultibulkLength)
	if err != nil || !ok {
		return false, err
	}
	switch {
	case n > maxArgs:
		return false, ErrMultibulkLength
	case n > unauthArgs && lim.Unauthenticated:
		return false, ErrUnauthMultibulk
	}
	if n <= 0 {
		r.start = next
	} else {
		r.argc, r.left = int(n), int(n)
	}
	r.pos = next
	r.announce = int64(next - r.start)
	return true, nil
}

// length reads "$<n>\r\n".
func (r *Reader) length(lim Limits) (ok bool, err error) {
	if r.pos == len(r.buf) {
		return false, nil
	}
	if c := r.buf[r.pos]; c != '$' {
		return false, ProtocolError("expected '$', got '" + string([]byte{c}) + "'")
	}
	n, next, ok, err := r.number(r.pos+1, ErrBigBulkCount, ErrBulkLength)
	if err != nil || !ok {
		return false, err
	}
	switch {
	case n < 0 || n > lim.MaxBulk:
		return false, ErrBulkLength
	case n > unauthBulk && lim.Unauthenticated:
		return false, ErrUnauthBulk
	}
	size := r.announce + int64(next-r.pos) + n + 2
	if lim.MaxQuery > 0 && size > lim.MaxQuery {
		return false, ErrQuery
	}
	r.announce = size
	r.bulk, r.pos = n+2, next
	if r.announce > lim.MaxCommand {
		r.skipping = true
	}
	return true, nil
}

// payload reads the bytes of the current argument, or drops them as they arrive if the
// command is being skipped.
func (r *Reader) payload() (ok bool, err error) {
	have := int64(len(r.buf) - r.pos)
	if have < r.bulk && !r.skipping {
		return false, nil
	}
	if r.skipping && r.bulk > 2 {
		n := min(have, r.bulk-2)
		r.pos += int(n)
		r.bulk -= n
		r.start = r.pos
		have -= n
	}
	if r.bulk > 2 && r.skipping || have < r.bulk {
		return false, nil
	}
	end := r.pos + int(r.bulk)
	if r.buf[end-2] != '\r' || r.buf[end-1] != '\n' {
		return false, ErrBulkLength
	}
	r.pos, r.bulk = end, 0
	r.left--
	if r.skipping {
		r.start = r.pos
	}
	return true, nil
}

// number reads a decimal number that begins at from and ends with CRLF. next is where the
// next line begins.
func (r *Reader) number(from int, tooLong, bad ProtocolError) (n int64, next int, ok bool, err error) {
	line := r.buf[from:]
	cr := bytes.IndexByte(line[:min(len(line), maxLine+1)], '\r')
	switch {
	case cr < 0 && len(line) > maxLine:
		return 0, 0, false, tooLong
	case cr < 0 || cr+1 == len(line):
		return 0, 0, false, nil
	case line[cr+1] != '\n':
		return 0, 0, false, bad
	}
	n, ok = decimal.ParseInt(line[:cr])
	if !ok {
		return 0, 0, false, bad
	}
	return n, from + cr + 2, true, nil
}
