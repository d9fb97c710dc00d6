package request

import "sync"

// minArgSize is the encoded size of an empty argument. It bounds the space for a command's arguments
// by the input.
const minArgSize = len("$0\r\n\r\n")

// framePool holds empty *[]Frame, so that an idle client holds none.
var framePool = sync.Pool{New: func() any { return new([]Frame) }}

// Recycle frees the frames of the last Next. The caller must not use them afterwards.
func (r *Reader) Recycle() {
	if frames := r.frames; frames != nil {
		clear(*frames)
		*frames, r.frames = (*frames)[:0], nil
		framePool.Put(frames)
	}
}

// parseWhole validates the next command in one pass. It handles only the common case: a
// well-formed command that has arrived completely and is within all limits. Otherwise it consumes
// nothing and returns false, and the incremental parser finds out why.
func (r *Reader) parseWhole(lim *Limits, f *Frame) bool {
	b := r.buf[r.start:]
	argc, pos := header(b, 0, '*')
	if r.argc != 0 || argc < 1 || argc > min(len(b)/minArgSize, maxArgs) || lim.Unauthenticated {
		return false
	}
	for range argc {
		if _, pos = bulkString(b, pos, lim.MaxBulk); pos < 0 {
			return false
		}
	}
	end := int64(pos)
	if end > lim.MaxCommand || end > lim.MaxQuery && lim.MaxQuery > 0 {
		return false
	}
	*f = Frame{Raw: b[:end:end], Argc: argc}
	r.start += int(end)
	r.pos = r.start
	return true
}

// Split returns the arguments of raw, which point into it. ok is false unless raw is exactly one
// command in multibulk form. It is for commands that this program has encoded, not for client input.
func Split(raw []byte) (args [][]byte, ok bool) {
	argc, pos := header(raw, 0, '*')
	if argc < 1 || argc > len(raw)/minArgSize {
		return nil, false
	}
	args = make([][]byte, argc)
	for i := range args {
		var from int
		if from, pos = bulkString(raw, pos, int64(len(raw))); pos < 0 {
			return nil, false
		}
		args[i] = raw[from : pos-2 : pos-2]
	}
	if pos != len(raw) {
		return nil, false
	}
	return args, true
}

// bulkString returns the offset of the contents of the bulk string at b[pos:], and the offset after
// its CRLF. next is -1 if it is malformed, incomplete or longer than maxBulk.
func bulkString(b []byte, pos int, maxBulk int64) (from, next int) {
	n, from := header(b, pos, '$')
	if n < 0 || int64(n) > maxBulk || n > len(b)-from-2 || b[from+n] != '\r' || b[from+n+1] != '\n' {
		return 0, -1
	}
	return from, from + n + 2
}

// header parses a line at b[pos:] that consists of kind and a length, and returns the offset after
// it. n is -1 if the line is incomplete or malformed, or if the length exceeds the size of b.
func header(b []byte, pos int, kind byte) (n, next int) {
	if pos+3 >= len(b) || b[pos] != kind || b[pos+1]-'0' > 9 {
		return -1, 0
	}
	length := int64(b[pos+1] - '0')
	for pos += 2; pos+1 < len(b) && length <= int64(len(b)); pos++ {
		c := b[pos]
		if c == '\r' && b[pos+1] == '\n' {
			return int(length), pos + 2
		}
		if c-'0' > 9 || length == 0 { // a leading zero is malformed
			break
		}
		length = length*10 + int64(c-'0')
	}
	return -1, 0
}
