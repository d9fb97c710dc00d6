package request

import "sync"

// maxPooledArgs is the capacity above which an arena is freed instead of recycled.
const maxPooledArgs = 16 * 1024

// minArgSize is the encoded size of an empty argument. It bounds the space for a command's arguments
// by the input.
const minArgSize = len("$0\r\n\r\n")

// An arena backs the frames and argument slices of one pipeline. Arenas are pooled, so an idle client
// holds none.
type arena struct {
	args   [][]byte
	frames []Frame
}

var arenas = sync.Pool{New: func() any { return &arena{args: make([][]byte, 0, 64)} }}

// Recycle frees the frames of the last Next and their argument slices. The caller must not use the
// frames afterwards.
func (r *Reader) Recycle() {
	if a := r.arena; a != nil && cap(a.args) <= maxPooledArgs {
		clear(a.args)
		clear(a.frames)
		a.args, a.frames = a.args[:0], a.frames[:0]
		arenas.Put(a)
	}
	r.arena = nil
}

// allocArgs returns space for n arguments.
func (r *Reader) allocArgs(n int) [][]byte {
	all := r.arena.args
	if cap(all)-len(all) < n {
		all = make([][]byte, 0, max(2*cap(all), n))
	}
	end := len(all) + n
	r.arena.args = all[:end]
	return all[len(all):end:end]
}

// parseWhole validates and splits the next command in one pass. It handles only the common case: a
// well-formed command that has arrived completely and is within all limits. Otherwise it consumes
// nothing and returns false, and the incremental parser finds out why.
func (r *Reader) parseWhole(lim *Limits, f *Frame) bool {
	b := r.buf[r.start:]
	argc, pos := header(b, 0, '*')
	if r.argc != 0 || argc < 1 || argc > min(len(b)/minArgSize, maxArgs) || lim.Unauthenticated {
		return false
	}
	args := r.allocArgs(argc)
	end := int64(split(b, pos, args, lim.MaxBulk))
	if end < 0 || end > lim.MaxCommand || end > lim.MaxQuery && lim.MaxQuery > 0 {
		clear(args)
		r.arena.args = r.arena.args[:len(r.arena.args)-argc]
		return false
	}
	*f = Frame{Raw: b[:end:end], Args: args}
	r.start += int(end)
	r.pos = r.start
	return true
}

// Split returns the arguments of raw, which point into it. ok is false unless raw is exactly one
// command in multibulk form.
func Split(raw []byte) (args [][]byte, ok bool) {
	argc, pos := header(raw, 0, '*')
	if argc < 1 || argc > len(raw)/minArgSize {
		return nil, false
	}
	args = make([][]byte, argc)
	if split(raw, pos, args, int64(len(raw))) != len(raw) {
		return nil, false
	}
	return args, true
}

// splitValid returns the arguments of a command that the incremental parser has accepted.
func (r *Reader) splitValid(raw []byte) [][]byte {
	argc, pos := header(raw, 0, '*')
	args := r.allocArgs(argc)
	split(raw, pos, args, int64(len(raw)))
	return args
}

// split fills args with the bulk strings at b[pos:] and returns the offset after the last. It
// returns -1 if one is malformed, incomplete or longer than maxBulk.
func split(b []byte, pos int, args [][]byte, maxBulk int64) int {
	for i := range args {
		n, from := header(b, pos, '$')
		if n < 0 || int64(n) > maxBulk || n > len(b)-from-2 {
			return -1
		}
		to := from + n
		if b[to] != '\r' || b[to+1] != '\n' {
			return -1
		}
		args[i], pos = b[from:to:to], to+2
	}
	return pos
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
