// Package backlog keeps the latest effects of the log in memory: commands that do to a copy
// of the data what the entries did here. One Writer adds them, and any number of Readers follow
// it. The package knows no keyspace and no command. DESIGN.md says what the effects are.
package backlog

import "slices"

// chunkSize is the unit of memory, and the most that is copied while the lock is held.
const chunkSize = 32 << 10

// Journal is the changes of the latest entries. Any goroutine may call any method. None of
// them waits for an entry that is being applied. A nil Journal is one that is switched off.
type Journal struct {
	size int64
	turn Locker // held by the Reader that copies a large change; taken before mu, and never by the Writer

	mu Locker // guards all below, and the fields of Readers that say so
	// The changes are one run of bytes that is cut into chunks. A position counts these bytes.
	chunks  []*chunk
	first   int64  // the position at which chunks[0] begins
	begin   border // where the journal began; it is complete from there while that is not before first
	end     border // of the last complete entry; readers see nothing after it
	readers []*Reader
}

// Locker is a mutex. The Machine provides it: it is the only part of fsm that makes locks.
type Locker interface {
	Lock()
	Unlock()
}

type chunk struct {
	data *[chunkSize]byte
	// border is the first one in this chunk. Its index is 0 if there is none.
	border border
}

// border is a place between two entries.
type border struct {
	pos    int64
	index  uint64 // all changes from this entry on come after it, all earlier ones before
	offset int64  // see Change.Offset
}

// New returns a Journal that begins after the entry at index applied, and its Writer. Without
// readers it takes at most size bytes, or 64 KiB if that is more. It takes them only as it fills.
// Nobody else may use the two locks.
func New(size int64, applied uint64, mu, turn Locker) (*Journal, *Writer) {
	start := border{index: applied + 1}
	j := &Journal{mu: mu, turn: turn, size: max(size, 2*chunkSize), begin: start, end: start}
	return j, &Writer{j: j}
}

// Stats are a Journal's figures at one moment.
type Stats struct {
	Oldest  Cursor // from here on it is complete
	Applied uint64 // the index of the last entry that it knows, with or without changes
	Offset  int64  // the Offset of the next change
	Size    int64  // how much memory it may take without readers
	Bytes   int64  // how much it takes
	Readers int
}

// Stats returns the figures, all 0 for a Journal that is off.
func (j *Journal) Stats() Stats {
	if j == nil {
		return Stats{}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return Stats{Cursor{Index: j.oldestLocked().index}, j.end.index - 1, j.end.offset, j.size, j.bytesLocked(), len(j.readers)}
}

func (j *Journal) bytesLocked() int64 { return int64(len(j.chunks)) * chunkSize }

func (j *Journal) oldestLocked() border {
	if j.begin.pos >= j.first {
		return j.begin
	}
	for _, c := range j.chunks {
		if c.border.index != 0 {
			return c.border
		}
	}
	return j.end
}

// seekLocked returns the last border that it knows before the entry at index.
func (j *Journal) seekLocked(index uint64) (b border, ok bool) {
	if j.end.index <= index {
		return j.end, true
	}
	for _, c := range slices.Backward(j.chunks) {
		if c.border.index != 0 && c.border.index <= index {
			return c.border, true
		}
	}
	return j.begin, j.begin.pos >= j.first && j.begin.index <= index
}

// atLocked returns the bytes from a position to the end of its chunk.
func (j *Journal) atLocked(pos int64) []byte {
	pos -= j.first
	return j.chunks[pos/chunkSize].data[pos%chunkSize:]
}

// trimLocked drops the oldest chunks until room more bytes fit, as far as nobody needs them. It
// returns one of them, or nil.
func (j *Journal) trimLocked(room int64) (free *chunk) {
	needed := j.end.pos
	for _, r := range j.readers {
		needed = min(needed, r.pos)
	}
	for j.bytesLocked()+room > j.size && j.first+chunkSize <= needed {
		free, j.chunks[0] = j.chunks[0], nil
		j.chunks, j.first = j.chunks[1:], j.first+chunkSize
	}
	return free
}

// dismissLocked ends the readers for which why returns an error.
func (j *Journal) dismissLocked(why func(*Reader) error) {
	j.readers = slices.DeleteFunc(j.readers, func(r *Reader) bool {
		if r.err = why(r); r.err != nil {
			r.wake()
		}
		return r.err != nil
	})
}
