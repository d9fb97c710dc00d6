package export

import "slices"

// tail holds the bytes of a stream that the replica has not acknowledged. As in Redis, an offset
// refers to the last byte received.
type tail struct {
	start  int64    // offset just before the first chunk
	end    int64    // offset of the last byte
	chunks [][]byte // immutable
	marks  []mark   // in ascending order; all offsets are greater than acked
	acked  int64
	// confirmed is the log index up to which the replica has acknowledged all changes.
	confirmed uint64
}

// mark records that the stream up to offset contains all changes up to index.
type mark struct {
	offset int64
	index  uint64
}

// maxMarks caps the number of marks, which bounds the memory used for a replica that never
// acknowledges.
const maxMarks = 4096

// add appends b without copying it.
func (t *tail) add(b []byte) {
	t.chunks = append(t.chunks, b)
	t.end += int64(len(b))
}

// addMark records that the changes up to index end at offset.
func (t *tail) addMark(offset int64, index uint64) {
	last := len(t.marks) - 1
	switch {
	case offset <= t.acked:
		t.confirmed = index
	case last >= 0 && (t.marks[last].offset == offset || last+1 == maxMarks):
		t.marks[last] = mark{offset, index}
	default:
		t.marks = append(t.marks, mark{offset, index})
	}
}

// ack records that the replica has applied the stream up to offset. Out-of-range offsets are
// ignored.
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

// drop discards the chunks that end at or before offset.
func (t *tail) drop(offset int64) {
	for len(t.chunks) > 0 && t.start+int64(len(t.chunks[0])) <= offset {
		t.start += int64(len(t.chunks[0]))
		t.chunks[0], t.chunks = nil, t.chunks[1:]
	}
}

// trim discards the oldest chunks until at most size bytes remain.
func (t *tail) trim(size int64) {
	for t.end-t.start > size {
		t.drop(t.start + int64(len(t.chunks[0])))
	}
}

// after acknowledges offset and returns the bytes that follow it. ok is false if they are not all
// retained.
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
