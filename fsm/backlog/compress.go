package backlog

import (
	"bytes"

	"github.com/klauspost/compress/s2"
)

// maxCompressed is the size above which a chunk is not worth keeping compressed.
const maxCompressed = chunkSize - chunkSize/8

// Compress starts a pass that compresses the chunks that are committed by now. Readers and the Writer notice nothing,
// and the Backlog keeps the same changes. Each call of step handles one chunk, and returns the bytes freed and whether
// chunks may remain.
func (j *Backlog) Compress() (step func() (freed int, more bool)) {
	if j == nil {
		return func() (int, bool) { return 0, false }
	}
	plain, spare, buf := new([chunkSize]byte), new([chunkSize]byte), make([]byte, s2.MaxEncodedLen(chunkSize))
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.expanded.data == nil {
		j.expanded.data = spare
	}
	end := j.end.pos
	return func() (int, bool) {
		pos, ok := j.copyCold(plain, end)
		if !ok {
			return 0, false
		}
		//lint:ignore SA1019 snapshots need S2 anyway, and one compressor is enough
		if small := s2.EncodeBetter(buf, plain[:]); len(small) <= maxCompressed {
			return j.replace(pos, bytes.Clone(small)), true
		}
		return 0, true
	}
}

// copyCold copies the oldest chunk that no pass has visited and returns its position, unless it extends beyond end.
func (j *Backlog) copyCold(to *[chunkSize]byte, end int64) (pos int64, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if pos = max(j.cold, j.first); pos+chunkSize > end {
		return 0, false
	}
	copy(to[:], j.bytesAtLocked(pos))
	j.cold = pos + chunkSize
	return pos, true
}

// replace stores the compressed form of the chunk at pos, unless that has been dropped. It returns the bytes freed.
func (j *Backlog) replace(pos int64, compressed []byte) (freed int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if pos < j.first {
		return 0
	}
	c := j.chunks[(pos-j.first)/chunkSize]
	c.data, c.compressed, freed = nil, compressed, chunkSize-cap(compressed)
	j.saved += int64(freed)
	return freed
}

// expanded caches the contents of one compressed chunk. data is allocated before any chunk is compressed, so that
// no reader allocates while it holds the lock.
type expanded struct {
	chunk *chunk
	data  *[chunkSize]byte
}

func (e *expanded) of(c *chunk) *[chunkSize]byte {
	if e.chunk != c {
		if _, err := s2.Decode(e.data[:], c.compressed); err != nil {
			panic("backlog: " + err.Error()) // the bytes have never left this process
		}
		e.chunk = c
	}
	return e.data
}
