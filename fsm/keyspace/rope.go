package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// chunkSize is the length of every chunk of a rope except the last. It limits what a
// change copies: one chunk and the list of chunks.
const chunkSize = 64 << 10

// rope is a long string in chunks. So it can grow and change in place without being
// copied as a whole, even right after a snapshot. It implements Value.
type rope struct {
	chunks []chunk
	size   int
	log    *dict.Log // where changes are noted, or nil
}

// chunk has chunkSize bytes. The last chunk of a rope may have fewer, but at least 1.
type chunk struct {
	data []byte
	// owned says that no other rope shares data, so it may be written.
	owned bool
}

// newRope copies text.
func newRope(text []byte) *rope {
	r := &rope{}
	r.write(0, text)
	return r
}

// ropeOf returns a rope of text without copying it. text belongs to the rope from now on.
func ropeOf(text []byte) *rope {
	r := &rope{size: len(text), chunks: make([]chunk, 0, (len(text)+chunkSize-1)/chunkSize)}
	for len(text) > 0 {
		n := min(chunkSize, len(text))
		r.chunks = append(r.chunks, chunk{data: text[:n:n], owned: true})
		text = text[n:]
	}
	return r
}

// Type implements Value.
func (r *rope) Type() Type { return String }

// Encoding implements Value: a rope is longer than any integer.
func (r *rope) Encoding() string { return "raw" }

// Size implements Value.
func (r *rope) Size() int { return r.size + len(r.chunks)*40 + 32 }

// Clone implements Value. The clones share each chunk until one of them writes it.
func (r *rope) Clone() Value {
	c := &rope{chunks: make([]chunk, len(r.chunks)), size: r.size}
	for i, ch := range r.chunks {
		// The capacity is cut: two clones must not grow into the same room.
		c.chunks[i] = chunk{data: ch.data[:len(ch.data):len(ch.data)]}
	}
	return c
}

func (r *rope) appendTo(dst []byte, from, to int) []byte {
	if to-from > bigcopy.Chunk {
		dst = bigcopy.Grow(dst, to-from)
	}
	r.each(from, to, func(part []byte) { dst = bigcopy.Append(dst, part) })
	return dst
}

// each calls fn with the pieces of [from, to) in order.
func (r *rope) each(from, to int, fn func([]byte)) {
	for from < to {
		data := r.chunks[from/chunkSize].data
		i := from % chunkSize
		end := min(len(data), i+to-from)
		fn(data[i:end])
		from += end - i
	}
}

// write writes data at offset. If that is after the end, zeros fill the gap.
func (r *rope) write(offset int, data []byte) {
	if r.log.On() {
		r.note(offset, len(data))
	}
	r.extend(offset + len(data))
	for len(data) > 0 {
		c := r.writable(offset / chunkSize)
		n := copy(c[offset%chunkSize:], data)
		data, offset = data[n:], offset+n
	}
}

// Track implements Value.
func (r *rope) Track(log *dict.Log) { r.log = log }

// mostNoted is how many bytes that are overwritten together are noted.
const mostNoted = 4096

// note notes n bytes at an offset before they are overwritten, and the size.
func (r *rope) note(offset, n int) {
	old := *r
	if n > mostNoted || r.log.Full() { // chunks are copied before they change
		*r = *r.Clone().(*rope)
		old.log.Note(func() { *r = old })
		return
	}
	var part []byte
	if offset < r.size {
		part = r.log.Copy(r.appendTo(nil, offset, min(offset+n, r.size)))
	}
	r.log.Note(func() {
		r.write(offset, part)
		r.cut(old.size)
	})
}

// cut shortens the rope to size bytes.
func (r *rope) cut(size int) {
	n := (size + chunkSize - 1) / chunkSize
	clear(r.chunks[n:])
	r.chunks, r.size = r.chunks[:n], size
	last := &r.chunks[n-1]
	last.data = last.data[:size-(n-1)*chunkSize]
}

// writable returns the bytes of chunk i for writing. After that the rope owns them. It is
// never inlined, so that the runtime can interrupt write: see package bigcopy.
//
//go:noinline
func (r *rope) writable(i int) []byte {
	c := &r.chunks[i]
	if !c.owned {
		c.data, c.owned = append([]byte(nil), c.data...), true
	}
	return c.data
}

// extend makes the rope at least size bytes long, with zeros at the end.
func (r *rope) extend(size int) {
	if size <= r.size {
		return
	}
	if last := len(r.chunks) - 1; last >= 0 {
		r.fill(last, min(chunkSize, size-last*chunkSize))
	}
	for have := len(r.chunks) * chunkSize; have < size; have += chunkSize {
		r.chunks = append(r.chunks, chunk{data: make([]byte, min(chunkSize, size-have)), owned: true})
	}
	r.size = size
}

// fill makes chunk i n bytes long, with zeros at the end. Its capacity doubles, so a
// string that grows byte by byte is seldom copied.
func (r *rope) fill(i, n int) {
	c := &r.chunks[i]
	old := len(c.data)
	if n <= old {
		return
	}
	if !c.owned || n > cap(c.data) {
		grown := make([]byte, n, min(chunkSize, max(n, 2*old)))
		copy(grown, c.data)
		c.data, c.owned = grown, true
		return
	}
	c.data = c.data[:n]
	clear(c.data[old:])
}

// LongString is a string of more than InlineMax bytes that arrives in pieces.
type LongString struct {
	r    rope
	size int // as announced
}

// NewLongString returns an empty string that will become size bytes long. Memory is only
// allocated as they arrive.
func NewLongString(size int) *LongString { return &LongString{size: size} }

// Append appends a copy of a piece.
func (s *LongString) Append(piece []byte) {
	r := &s.r
	for len(piece) > 0 {
		if r.size == len(r.chunks)*chunkSize {
			room := min(chunkSize, max(s.size-r.size, len(piece)))
			r.chunks = append(r.chunks, chunk{data: make([]byte, 0, room), owned: true})
		}
		c := &r.chunks[len(r.chunks)-1]
		n := min(len(piece), chunkSize-len(c.data))
		c.data = append(c.data, piece[:n]...)
		piece, r.size = piece[n:], r.size+n
	}
}

// Text returns the string, for an Item. Append must not be called after that.
func (s *LongString) Text() Text { return Text{long: &s.r} }
