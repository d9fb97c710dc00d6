package backlog

import (
	"iter"
	"slices"
	"strconv"
)

// Writer appends changes, one entry at a time. Only the goroutine that applies the log may use it.
// Readers see an entry only after Commit.
type Writer struct {
	// HasRoom, if set, reports whether the node has memory for n more bytes. If it reports false, the readers that lag
	// by more than the Backlog's size fail with ErrBehind.
	HasRoom func(n int64) bool
	granted int64 // the position up to which HasRoom need not be called again

	j     *Backlog
	index uint64
	time  int64
	at    Mark
	free  []byte // unused tail of the current chunk
	line  [32]byte
}

// Mark is a position between two changes of the current entry.
type Mark struct {
	pos    int64
	last   int64 // position of the previous change
	offset int64
	place  uint32
	// discard is set if the entry exceeds the backlog and no reader needs it. Its changes are then
	// only counted.
	discard bool
}

// Begin starts the entry at index, with the given wall-clock time.
func (w *Writer) Begin(index uint64, time int64) { w.index, w.time, w.at.place = index, time, 0 }

// Add appends a copy of a change, with the command name in upper case.
func (w *Writer) Add(s *Subject, args [][]byte) { w.AddStreamed(s, args, nil) }

// A Stream is the part of a change that is too long to hold in one piece: an argument, or the keys.
type Stream struct {
	At   int // the argument's position, where an empty one stands for it
	Len  int
	Each func(func(chunk []byte)) // produces the argument's Len bytes; may be nil

	Keys iter.Seq[[]byte] // follow those of the Subject; may be nil
}

// keyBytes returns the encoded size of s.Keys.
func (s *Stream) keyBytes() int {
	if s.Keys == nil {
		return 0
	}
	n := 0
	for key := range s.Keys {
		n += 4 + len(key)
	}
	return n
}

// AddStreamed is like Add, for a command with a Stream. value may be nil.
func (w *Writer) AddStreamed(s *Subject, args [][]byte, value *Stream) {
	keys, command := 0, lineSize(len(args))
	for _, key := range s.Keys {
		keys += 4 + len(key)
	}
	for _, arg := range args {
		command += lineSize(len(arg)) + len(arg) + 2
	}
	if value != nil {
		command += lineSize(value.Len) - lineSize(0) + value.Len
		keys += value.keyBytes()
	}
	var head [headerSize]byte
	le.PutUint16(head[offDB:], uint16(s.DB))
	head[offKind] = byte(s.Type)<<3 | byte(s.Cause)
	le.PutUint32(head[offAffected:], uint32(s.Affected))
	le.PutUint32(head[offPlace:], w.at.place)
	le.PutUint64(head[offIndex:], w.index)
	le.PutUint64(head[offTime:], uint64(w.time))
	le.PutUint64(head[offKeys:], uint64(keys))
	le.PutUint64(head[offCommand:], uint64(command))
	w.at.last, w.at.offset, w.at.place = w.at.pos, w.at.offset+int64(command), w.at.place+1

	all := headerSize + keys + command
	if all <= len(w.free) && value == nil {
		encode(append(w.free[:0], head[:]...), s.Keys, args)
		w.free, w.at.pos = w.free[all:], w.at.pos+int64(all)
		return
	}
	w.reserve(int64(all))
	w.write(head[:])
	w.encodeSplit(s.Keys, args, value)
}

// encode appends the keys and the command to b, which must have enough capacity.
func encode(b []byte, keys, args [][]byte) {
	for _, key := range keys {
		b = append(le.AppendUint32(b, uint32(len(key))), key...)
	}
	b = appendLine(b, '*', len(args))
	b = append(appendUpper(appendLine(b, '$', len(args[0])), args[0]), '\r', '\n')
	for _, arg := range args[1:] {
		b = append(append(appendLine(b, '$', len(arg)), arg...), '\r', '\n')
	}
}

// encodeSplit is encode for a change that spans chunks.
func (w *Writer) encodeSplit(keys, args [][]byte, value *Stream) {
	line := w.line[:0]
	for _, key := range keys {
		w.writeKey(key)
	}
	if value != nil && value.Keys != nil {
		value.Keys(w.writeKey)
	}
	w.write(appendLine(line, '*', len(args)))
	for i, arg := range args {
		if value != nil && value.Each != nil && i == value.At {
			if w.write(appendLine(line, '$', value.Len)); !w.at.discard {
				value.Each(w.write)
			}
		} else {
			w.write(appendLine(line, '$', len(arg)))
		}
		if i == 0 {
			arg = appendUpper(line, arg)
		}
		w.write(arg)
		w.write(append(line, '\r', '\n'))
	}
}

// writeKey appends a key, and reports whether the entry is still being stored.
func (w *Writer) writeKey(key []byte) bool {
	w.write(le.AppendUint32(w.line[:0], uint32(len(key))))
	w.write(key)
	return !w.at.discard
}

func appendLine(b []byte, kind byte, n int) []byte {
	if n < 10 {
		return append(b, kind, '0'+byte(n), '\r', '\n')
	}
	return append(strconv.AppendInt(append(b, kind), int64(n), 10), '\r', '\n')
}

func lineSize(n int) int {
	size := 4
	for ; n >= 10; n /= 10 {
		size++
	}
	return size
}

func appendUpper(b, name []byte) []byte {
	for _, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		b = append(b, c)
	}
	return b
}

// write appends b to the backlog. It copies one chunk at a time, so that the goroutine stays
// preemptible.
func (w *Writer) write(b []byte) {
	for len(b) > 0 && !w.at.discard {
		if len(w.free) == 0 {
			w.grow()
		}
		n := copy(w.free, b)
		b, w.free, w.at.pos = b[n:], w.free[n:], w.at.pos+int64(n)
	}
}

// reserve prepares for n more bytes. It fails the readers that would lag too far, and discards the
// entry if it cannot fit, to avoid a useless copy of a huge value.
func (w *Writer) reserve(n int64) {
	j := w.j
	j.mu.Lock()
	defer j.mu.Unlock()
	end := w.at.pos + n
	short := !w.mayRetainLocked(end)
	j.failReadersLocked(func(r *Reader) error {
		if lag := end - r.pos; lag > r.maxLag || short && lag > j.size {
			return ErrBehind
		}
		return nil
	})
	begin := j.end.pos - (j.end.pos-j.first)%chunkSize
	if len(j.readers) == 0 && end-begin > j.size-j.size%chunkSize {
		w.at.discard, w.free = true, nil
	}
}

// mayRetainLocked reports whether the node has memory to write up to position end, given that slow readers make the
// Backlog keep more than its size. It releases the lock while it calls HasRoom, which may run a garbage collection.
func (w *Writer) mayRetainLocked(end int64) bool {
	const step = 1 << 20
	j := w.j
	if w.HasRoom == nil || end <= w.granted || !slices.ContainsFunc(j.readers, func(r *Reader) bool { return end-r.pos > j.size }) {
		return true
	}
	j.mu.Unlock()
	defer j.mu.Lock()
	// The change counts twice, because readers copy it.
	if !w.HasRoom(2*(end-w.at.pos) + step) {
		return false
	}
	w.granted = end + step
	return true
}

// grow adds a chunk, reusing the oldest if possible.
func (w *Writer) grow() {
	j := w.j
	j.mu.Lock()
	c := j.trimLocked(chunkSize)
	if c == nil {
		j.mu.Unlock()
		c = &chunk{data: new([chunkSize]byte)}
		j.mu.Lock()
	}
	c.boundary = boundary{}
	if j.end.pos == w.at.pos {
		c.boundary = j.end
	}
	j.chunks, w.free = append(j.chunks, c), c.data[:]
	j.mu.Unlock()
}

// Mark returns the current position.
func (w *Writer) Mark() Mark { return w.at }

// Join makes the changes since a Mark an atomic group, if there are several; see Change.Begins.
func (w *Writer) Join(since Mark) {
	if w.at.place-since.place < 2 || w.at.discard {
		return
	}
	w.j.mu.Lock()
	defer w.j.mu.Unlock()
	w.j.bytesAtLocked(since.pos + offBegins)[0] = 1
	w.j.bytesAtLocked(w.at.last + offEnds)[0] = 1
}

// Undo discards the changes since a Mark.
func (w *Writer) Undo(since Mark) {
	j := w.j
	if w.at = since; w.at.discard {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	used := (since.pos - j.first + chunkSize - 1) / chunkSize
	clear(j.chunks[used:])
	j.chunks, w.free = j.chunks[:used], nil
	if since.pos < j.first+j.bytesLocked() {
		w.free = j.bytesAtLocked(since.pos)
	}
}

// Commit makes the entries up to index visible to readers. An entry without changes needs no Begin.
func (w *Writer) Commit(index uint64) {
	if w.at.discard {
		w.Reset(index)
		return
	}
	j := w.j
	j.mu.Lock()
	defer j.mu.Unlock()
	j.end = boundary{w.at.pos, index + 1, w.at.offset}
	if len(w.free) > 0 {
		if c := j.chunks[len(j.chunks)-1]; c.boundary.index == 0 {
			c.boundary = j.end
		}
	}
	if j.bytesLocked() > j.size {
		j.trimLocked(0)
	}
	for _, r := range j.readers {
		r.wake()
	}
}

// Reset restarts the backlog after the entry at index, and fails all readers.
func (w *Writer) Reset(index uint64) {
	j := w.j
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failReadersLocked(func(*Reader) error { return &GoneError{After(index)} })
	j.chunks, j.first, j.end = nil, w.at.pos, boundary{w.at.pos, index + 1, w.at.offset}
	j.begin, j.saved, w.free, w.at.discard = j.end, 0, nil, false
}
