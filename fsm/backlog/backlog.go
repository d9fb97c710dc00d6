// Package backlog implements the in-memory replication backlog: the recent effects of the log, as
// commands that reproduce them on a copy of the data. One Writer appends, and any number of Readers
// follow. The package knows nothing of the keyspace or of commands. See DESIGN.md.
package backlog

import (
	"slices"
)

// chunkSize is the unit of allocation, and the most that is copied under the lock.
const chunkSize = 32 << 10

// Backlog holds the changes of recent entries. It is safe for concurrent use, and no method waits
// for Apply. A nil *Backlog is disabled.
type Backlog struct {
	size   int64
	copyMu Locker // held by a Reader while it copies a large change; taken before mu, never by the Writer

	mu Locker // guards the fields below, and the Reader fields that say so
	// The changes form one byte stream, split into chunks. A position is an offset in that stream.
	chunks  []*chunk
	first   int64    // position of chunks[0]
	begin   boundary // where the backlog started; available as long as begin.pos >= first
	end     boundary // end of the last committed entry; readers see nothing beyond it
	readers []*Reader

	cold     int64    // position up to which Compress has visited the chunks
	saved    int64    // bytes by which the compressed chunks are smaller
	expanded expanded // the compressed chunk that was read last
}

// Locker is a mutex. The Machine supplies it, because only package fsm may import sync.
type Locker interface {
	Lock()
	Unlock()
}

type chunk struct {
	// Exactly one of data and compressed is set. Only a chunk that is full and committed is compressed.
	data       *[chunkSize]byte
	compressed []byte
	// boundary is the first entry boundary in this chunk. Its index is 0 if there is none.
	boundary boundary
}

// boundary is a position between two entries.
type boundary struct {
	pos    int64
	index  uint64 // first entry after the boundary
	offset int64  // see Change.Offset
}

// New returns a Backlog that starts after log index applied, and its Writer. It grows on demand to
// max(size, 64 KiB), and beyond that only for slow readers. The two locks must not be used
// elsewhere.
func New(size int64, applied uint64, mu, copyMu Locker) (*Backlog, *Writer) {
	start := boundary{index: applied + 1}
	j := &Backlog{mu: mu, copyMu: copyMu, size: max(size, 2*chunkSize), begin: start, end: start}
	return j, &Writer{j: j}
}

// Stats describes a Backlog.
type Stats struct {
	Oldest  Cursor // oldest available cursor
	Applied uint64 // index of the last committed entry, with or without changes
	Offset  int64  // Offset of the next change
	Size    int64  // capacity, not counting data retained for readers
	Bytes   int64  // memory in use
	Readers int
}

// Stats returns the current statistics, which are zero if the Backlog is disabled.
func (j *Backlog) Stats() Stats {
	if j == nil {
		return Stats{}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return Stats{Cursor{Index: j.oldestLocked().index}, j.end.index - 1, j.end.offset, j.size, j.bytesLocked() - j.saved, len(j.readers)}
}

// bytesLocked returns the size of the chunks without compression.
func (j *Backlog) bytesLocked() int64 { return int64(len(j.chunks)) * chunkSize }

func (j *Backlog) oldestLocked() boundary {
	if j.begin.pos >= j.first {
		return j.begin
	}
	for _, c := range j.chunks {
		if c.boundary.index != 0 {
			return c.boundary
		}
	}
	return j.end
}

// seekLocked returns the last known boundary before the entry at index.
func (j *Backlog) seekLocked(index uint64) (b boundary, ok bool) {
	if j.end.index <= index {
		return j.end, true
	}
	for _, c := range slices.Backward(j.chunks) {
		if c.boundary.index != 0 && c.boundary.index <= index {
			return c.boundary, true
		}
	}
	return j.begin, j.begin.pos >= j.first && j.begin.index <= index
}

// bytesAtLocked returns the bytes from pos to the end of its chunk. They are valid until the next call.
func (j *Backlog) bytesAtLocked(pos int64) []byte {
	pos -= j.first
	c := j.chunks[pos/chunkSize]
	if c.data == nil {
		return j.expanded.of(c)[pos%chunkSize:]
	}
	return c.data[pos%chunkSize:]
}

// trimLocked makes space for extra bytes by dropping the oldest chunks that no reader needs. It
// returns one dropped chunk for reuse, or nil.
func (j *Backlog) trimLocked(extra int64) (free *chunk) {
	needed := j.end.pos
	for _, r := range j.readers {
		needed = min(needed, r.pos)
	}
	for j.bytesLocked()+extra > j.size && j.first+chunkSize <= needed {
		free, j.chunks[0] = j.chunks[0], nil
		j.chunks, j.first = j.chunks[1:], j.first+chunkSize
		if free.data == nil {
			j.saved, free = j.saved-int64(chunkSize-cap(free.compressed)), nil
		}
	}
	return free
}

// failReadersLocked fails and removes the readers for which check returns an error.
func (j *Backlog) failReadersLocked(check func(*Reader) error) {
	j.readers = slices.DeleteFunc(j.readers, func(r *Reader) bool {
		if r.err = check(r); r.err != nil {
			r.wake()
		}
		return r.err != nil
	})
}

// Resize changes the Backlog's capacity, keeping the changes that still fit.
func (j *Backlog) Resize(size int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.size = max(size, 2*chunkSize)
	j.trimLocked(0)
}

// Shed frees most of the changes that no reader needs. It does not lower the size limit, so later writes fill
// the Backlog again.
func (j *Backlog) Shed() {
	const keptShare = 8
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trimLocked(j.size - j.size/keptShare)
}
