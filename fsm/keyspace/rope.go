package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// chunkSize is the length of every rope chunk but the last. A write copies at most the chunks it
// touches and the chunk list.
const chunkSize = 64 << 10

// rope is a long string stored in chunks, so that it can be modified without a full copy, even
// right after a snapshot. It implements Value.
type rope struct {
	chunks []chunk
	size   int
	log    *dict.UndoLog // undo log, or nil
	logged int           // bytes added to log since Track
}

// chunk holds chunkSize bytes, except that a rope's last chunk may be shorter. It is never empty.
type chunk struct {
	data []byte
	// owned is set if nothing else shares data, so it may be written.
	owned bool
}

// newRope returns a rope holding a copy of text.
func newRope(text []byte) *rope {
	r := ropeOf(text)
	for i := range r.chunks {
		r.writable(i) // copies into memory that need not be zeroed first
	}
	return r
}

// ropeOf returns a rope that shares text, which must never change. The rope does not write to text
// either: a snapshot may still be reading it as part of an incomplete proposal.
func ropeOf(text []byte) *rope {
	r := &rope{size: len(text), chunks: make([]chunk, 0, (len(text)+chunkSize-1)/chunkSize)}
	for len(text) > 0 {
		n := min(chunkSize, len(text))
		r.chunks = append(r.chunks, chunk{data: text[:n:n]})
		text = text[n:]
	}
	return r
}

// Type implements Value.
func (r *rope) Type() Type { return String }

// CloneCost implements Value.
func (r *rope) CloneCost() (steps, bytes int) { return 20 + len(r.chunks), r.Size() }

// Size implements Value.
func (r *rope) Size() int { return r.size + len(r.chunks)*40 + 32 }

// Clone implements Value. The clones share each chunk until one of them writes it.
func (r *rope) Clone() Value {
	c := &rope{chunks: make([]chunk, len(r.chunks)), size: r.size}
	for i, ch := range r.chunks {
		// Clip the capacity, so that two clones cannot append into the same array.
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

// each calls fn with the slices that make up [from, to), in order.
func (r *rope) each(from, to int, fn func([]byte)) {
	for from < to {
		data := r.chunks[from/chunkSize].data
		i := from % chunkSize
		end := min(len(data), i+to-from)
		fn(data[i:end])
		from += end - i
	}
}

// write writes data at offset, zero-filling any gap.
func (r *rope) write(offset int, data []byte) {
	if r.log.Active() {
		r.saveUndo(offset, len(data))
	}
	r.extend(offset + len(data))
	for len(data) > 0 {
		c := r.writable(offset / chunkSize)
		n := copy(c[offset%chunkSize:], data)
		data, offset = data[n:], offset+n
	}
}

// Track implements Value.
func (r *rope) Track(log *dict.UndoLog) { r.log, r.logged = log, 0 }

// saveUndo logs the rope's size and the n bytes at offset before they are overwritten. Once the logged
// changes outweigh the rope, it switches to copy-on-write chunks, which can cost no more than that again.
func (r *rope) saveUndo(offset, n int) {
	if r.logged > r.size && r.log.Large() {
		old := *r
		*r = *r.Clone().(*rope)
		old.log.Charge(old.Size())
		old.log.OnUndo(func() { *r = old })
		return
	}
	n = max(0, min(n, r.size-offset))
	r.logged += dict.ChangeCost + n
	c := r.log.Add((*ropeUndoer)(r))
	c.Pos, c.N, c.Bytes = uint64(r.size), int32(offset), r.appendTo(r.log.Allocate(n), offset, offset+n)
}

// ropeUndoer restores Bytes at offset N, and the size Pos.
type ropeUndoer rope

func (u *ropeUndoer) Undo(c *dict.Change) {
	r := (*rope)(u)
	r.write(int(c.N), c.Bytes)
	r.truncate(int(c.Pos))
}

func (r *rope) truncate(size int) {
	n := (size + chunkSize - 1) / chunkSize
	clear(r.chunks[n:])
	r.chunks, r.size = r.chunks[:n], size
	last := &r.chunks[n-1]
	last.data = last.data[:size-(n-1)*chunkSize]
}

// writable returns chunk i for writing, copying it first if it is shared. It is never inlined, so
// that write stays preemptible; see package bigcopy.
//
//go:noinline
func (r *rope) writable(i int) []byte {
	c := &r.chunks[i]
	if !c.owned {
		c.data, c.owned = append([]byte(nil), c.data...), true
	}
	return c.data
}

// extend zero-extends the rope to at least size bytes.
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

// fill zero-extends chunk i to n bytes. The capacity doubles, to amortize small appends.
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

// LongString builds a string longer than InlineMax incrementally.
type LongString struct {
	r    rope
	size int // expected final length
}

// NewLongString returns a builder for a string of size bytes. Memory is allocated only as data is
// appended.
func NewLongString(size int) *LongString { return &LongString{size: size} }

// Append appends a copy of data.
func (s *LongString) Append(data []byte) {
	r := &s.r
	for len(data) > 0 {
		if r.size == len(r.chunks)*chunkSize {
			capacity := min(chunkSize, max(s.size-r.size, len(data)))
			r.chunks = append(r.chunks, chunk{data: bigcopy.Buffer(capacity), owned: true})
		}
		c := &r.chunks[len(r.chunks)-1]
		n := min(len(data), chunkSize-len(c.data))
		c.data = append(c.data, data[:n]...)
		data, r.size = data[n:], r.size+n
	}
}

// Text returns the string. Append must not be called afterwards.
func (s *LongString) Text() Text { return Text{long: &s.r} }
