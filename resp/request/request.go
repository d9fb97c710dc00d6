// Package request validates what clients send, before redcon parses it. It finds where each command
// ends, checks every length against Redis's limits, and allocates only for bytes that have arrived.
// Inline commands are converted to multibulk form. The package does not interpret commands.
//
// It is stricter than Redis 7 in three ways: an argument must end in CRLF, a command has at most
// 1,048,576 arguments, and a zero byte in place of $ is an error.
package request

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp/decimal"
)

// A ProtocolError reports malformed framing, after which the connection must be closed. Its value
// is the text that Redis sends after "ERR Protocol error: ".
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// These match Redis's texts (networking.c:processMultibulkBuffer, processInlineBuffer).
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

// ErrQuery is returned by Next when a command's declared size exceeds Limits.MaxQuery.
var ErrQuery = errors.New("a command is longer than the query buffer limit")

// Limits bounds the sizes that a stream may declare.
type Limits struct {
	// MaxBulk is the maximum length of an argument (proto-max-bulk-len).
	MaxBulk int64
	// MaxCommand is the maximum size of a command in bytes, including framing. A larger command is
	// read and discarded, and its Frame has TooLarge set.
	MaxCommand int64
	// MaxQuery is the command size above which Next fails instead of discarding the command; 0
	// means no limit. Next fails as soon as the declared size exceeds it, whereas Redis waits for
	// the bytes to arrive.
	MaxQuery int64
	// MaxPipeline, if above 1 MiB, lets Next return up to that many bytes of commands for a source that
	// keeps the buffer full, as long as the budget has memory to spare.
	MaxPipeline int
	// Unauthenticated applies Redis's lower limits for clients that have not authenticated.
	Unauthenticated bool
}

const (
	maxArgs             = 1024 * 1024 // arguments per command
	maxUnauthArgs       = 10
	maxUnauthBulk       = 16384
	maxLine             = 64 * 1024 // length of an inline command or a length header
	minBufferSize       = 4 * 1024
	busyBufferSize      = 64 * 1024   // a larger buffer is freed unless it was well used
	maxRetainedBuffer   = 1024 * 1024 // a larger buffer is freed once it is empty
	maxPipelineBytes    = 1024 * 1024 // unless Limits.MaxPipeline is higher
	maxPipelineCommands = 4096
)

// A Frame is one complete command.
type Frame struct {
	// Raw is the command in multibulk form. Its capacity equals its length. It is valid
	// until the next call of Next.
	Raw []byte
	// Argc is the number of arguments in Raw, including the name.
	Argc int
	// Args is nil when Next returns. The caller stores the parsed name and arguments here.
	Args [][]byte
	// TooLarge marks a command that was discarded for exceeding Limits.MaxCommand. Raw is nil.
	TooLarge bool
	// NoMemory marks a command that was discarded because the node lacks the memory for it. Raw is nil.
	NoMemory bool
	// Oversized is set with NoMemory if the command alone exceeds the budget.
	Oversized bool
}

// A Reader splits one stream into commands.
type Reader struct {
	src         io.Reader
	lazy        LazyReader      // src, if it supports lazy reads
	buf         []byte          // received bytes; buf[start:] has not been returned yet
	start       int             // offset of the current command
	frames      *[]Frame        // the result of the last Next; nil after Recycle
	filled      bool            // the last read filled the buffer, so it should grow
	lastUsed    int             // bytes in the buffer when it was last emptied
	maxPipeline int             // Limits.MaxPipeline of the last Next
	maxCommands func() int      // see LimitCommands
	abandoned   bool            // buf must not be overwritten; see Abandon
	reservation *Reservation    // accounts for a large buffer and for many arguments; nil means unlimited
	large       bool            // the reservation is not empty
	onResize    func(bytes int) // may be nil
	parser

	used, free atomic.Int64 // the results of Held
}

// parser is the parse state of the current command.
type parser struct {
	pos      int   // offset of the next unparsed byte in buf
	argc     int   // declared argument count; 0 between commands
	left     int   // arguments remaining
	bulk     int64 // bytes remaining in the current argument, including CRLF; 0 before a length header
	declared int64 // size of the command according to the headers seen so far
	skipping bool  // the command is discarded as it arrives
	noMemory bool  // the reason for skipping is lack of memory
}

// NewReader returns a Reader that reads from src.
func NewReader(src io.Reader) *Reader {
	lazy, _ := src.(LazyReader)
	return &Reader{src: src, lazy: lazy, maxCommands: func() int { return maxPipelineCommands }}
}

// SetReservation charges the memory of large commands to res, so Next may wait for memory; see WaitingSource. Call it
// before the first Next.
func (r *Reader) SetReservation(res *Reservation) {
	if src, ok := r.src.(WaitingSource); ok && src.Relayed() {
		res.Relay()
	}
	r.reservation = res
}

// LimitCommands sets a callback that returns how many commands Next may return, which must be positive. It is called after the
// input has arrived, because memory may have become short during the wait.
func (r *Reader) LimitCommands(f func() int) { r.maxCommands = f }

// OnResize sets a callback that receives the buffer's capacity whenever that may have changed.
func (r *Reader) OnResize(f func(bytes int)) { r.onResize = f }

// Next returns the complete commands that are buffered, reading from the source until there is at
// least one. It invalidates the frames of earlier calls. An error ends the stream.
func (r *Reader) Next(lim Limits) ([]Frame, error) {
	r.Recycle()
	r.shrink()
	r.trimReservation()
	r.maxPipeline = lim.MaxPipeline
	for {
		frames, err := r.parseFrames(lim)
		if len(frames) > 0 && r.large && !r.reservation.Pin() {
			return nil, io.ErrClosedPipe
		}
		if len(frames) > 0 || err != nil {
			return frames, err
		}
		r.Recycle()
		if ok, err := r.readLazy(); err != nil {
			return nil, err
		} else if ok {
			continue
		}
		if !r.grow() {
			r.drop()
			continue
		}
		if err := r.read(); err != nil {
			return nil, err
		}
	}
}

// drop discards the incoming command for lack of memory.
func (r *Reader) drop() { r.skipping, r.noMemory, r.start = true, true, r.pos }

// Buffered returns the number of bytes received but not yet returned by Next.
func (r *Reader) Buffered() int { return len(r.buf) - r.start }

// Held returns the used and free bytes of the buffer. It is safe for concurrent use.
func (r *Reader) Held() (used, free int) { return int(r.used.Load()), int(r.free.Load()) }

// publishSize updates the values that Held returns.
func (r *Reader) publishSize() {
	r.used.Store(int64(len(r.buf)))
	r.free.Store(int64(cap(r.buf) - len(r.buf)))
	if r.onResize != nil {
		r.onResize(cap(r.buf))
	}
}

// Abandon gives up ownership of the bytes behind the frames of the last Next, so the caller may
// retain their Raw indefinitely.
func (r *Reader) Abandon() { r.abandoned = true }

// parseFrames splits the buffered input into commands. It reports an error only after the preceding
// commands have been returned.
func (r *Reader) parseFrames(lim Limits) ([]Frame, error) {
	if r.Buffered() == 0 {
		return nil, nil
	}
	r.frames = framePool.Get().(*[]Frame)
	frames, size, args, argLimit := *r.frames, 0, 0, unchargedArgs
	maxCommands := r.maxCommands()
	for len(frames) < maxCommands && size < max(lim.MaxPipeline, maxPipelineBytes) && args <= argLimit {
		var f Frame
		if !r.parseWhole(&lim, &f) {
			next, ok, err := r.parseFrame(lim)
			if err != nil && len(frames) == 0 {
				return nil, err
			}
			if err != nil || !ok {
				break
			}
			f = next
		}
		if args+f.Argc > argLimit {
			argLimit = r.reserveArgs(&f, args, argLimit)
		}
		size, args = size+len(f.Raw), args+f.Argc
		frames = append(frames, f)
	}
	*r.frames = frames
	return frames, nil
}

// parseFrame is the incremental parser. It returns the next command; ok is false if it is
// incomplete. An error does not advance the position, so the next call returns it again.
func (r *Reader) parseFrame(lim Limits) (f Frame, ok bool, err error) {
	for r.argc == 0 {
		if r.start == len(r.buf) {
			return f, false, nil
		}
		if r.buf[r.start] != '*' {
			f, ok, err = r.inline(lim)
		} else {
			ok, err = r.count(lim)
		}
		if err != nil || !ok || f.Raw != nil {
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
	f = Frame{TooLarge: r.skipping && !r.noMemory, NoMemory: r.noMemory, Oversized: r.noMemory && r.reservation.Oversized()}
	if !r.skipping {
		f.Raw, f.Argc = r.buf[r.start:r.pos:r.pos], r.argc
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
	case n > maxUnauthArgs && lim.Unauthenticated:
		return false, ErrUnauthMultibulk
	}
	if n <= 0 {
		r.start = next
	} else {
		r.argc, r.left = int(n), int(n)
	}
	r.pos = next
	r.declared = int64(next - r.start)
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
	case n > maxUnauthBulk && lim.Unauthenticated:
		return false, ErrUnauthBulk
	}
	size := r.declared + int64(next-r.pos) + n + 2
	if lim.MaxQuery > 0 && size > lim.MaxQuery {
		return false, ErrQuery
	}
	r.declared = size
	r.bulk, r.pos = n+2, next
	if r.declared > lim.MaxCommand {
		r.skipping = true
	}
	return true, nil
}

// payload consumes the current argument, discarding bytes as they arrive if the command is being
// skipped.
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

// number parses a CRLF-terminated decimal number at the given offset. next is the offset of the
// following line.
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
