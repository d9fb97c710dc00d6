package export

import "slices"

// tail is the end of a replica's stream: the bytes that it has not acknowledged yet. An offset
// counts bytes as Redis does: it is that of the last byte that somebody has.
type tail struct {
	start  int64    // the offset before the first byte of chunks
	end    int64    // the offset of the last byte
	chunks [][]byte // never changed
	marks  []mark   // ascending, all beyond acked
	acked  int64
	// confirmed is the log index up to which the replica has every change, by its own word.
	confirmed uint64
}

// mark says that the stream up to an offset has all changes up to a log index.
type mark struct {
	offset int64
	index  uint64
}

// mostMarks bounds the marks of a replica that acknowledges nothing.
const mostMarks = 4096

// add appends bytes, and keeps them.
func (t *tail) add(b []byte) {
	t.chunks = append(t.chunks, b)
	t.end += int64(len(b))
}

// reach notes that the stream has all changes up to a log index, and that the last of them ends
// at an offset.
func (t *tail) reach(offset int64, index uint64) {
	last := len(t.marks) - 1
	switch {
	case offset <= t.acked:
		t.confirmed = index
	case last >= 0 && (t.marks[last].offset == offset || last+1 == mostMarks):
		t.marks[last] = mark{offset, index}
	default:
		t.marks = append(t.marks, mark{offset, index})
	}
}

// ack notes that the replica has applied the stream up to an offset. It ignores what cannot be
// true.
func (t *tail) ack(offset int64) {
	if offset < t.acked || offset > t.end {
		return
	}
	t.acked = offset
	for len(t.marks) > 0 && t.marks[0].offset <= offset {
		t.confirmed, t.marks = t.marks[0].index, t.marks[1:]
	}
	t.drop(offset)
}

// drop forgets the chunks that end at an offset or before.
func (t *tail) drop(offset int64) {
	for len(t.chunks) > 0 && t.start+int64(len(t.chunks[0])) <= offset {
		t.start += int64(len(t.chunks[0]))
		t.chunks[0], t.chunks = nil, t.chunks[1:]
	}
}

// shorten forgets the oldest chunks until at most size bytes are left.
func (t *tail) shorten(size int64) {
	for t.end-t.start > size {
		t.drop(t.start + int64(len(t.chunks[0])))
	}
}

// after returns the bytes that follow an offset. ok is false if they are not all here.
func (t *tail) after(offset int64) (chunks [][]byte, ok bool) {
	if offset < max(t.start, t.acked) || offset > t.end {
		return nil, false
	}
	t.ack(offset)
	if chunks = slices.Clone(t.chunks); len(chunks) > 0 {
		chunks[0] = chunks[0][offset-t.start:]
	}
	return chunks, true
}
