package chunk

import (
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// MaxSize caps one serialized proposal, and all incomplete proposals combined.
	MaxSize = 1 << 30
	// timeout is how long an incomplete proposal waits for its next chunk, in milliseconds of log
	// time. The leader gives up much sooner.
	timeout = 120_000
)

// Part is an incomplete proposal.
type Part struct {
	ID   uint64
	Size int   // total size
	Last int64 // log time of the latest chunk
	Data []byte
}

// Buffer reassembles proposals, which it keeps in order of their first chunk. It is deterministic.
// The zero value is empty.
type Buffer struct{ parts []Part }

// Put adds a chunk at log time now. accepted is false if the chunk is out of sequence. For the last
// chunk, Put removes the serialized proposal from the buffer and returns it. The caller may keep
// it but must not modify it, because earlier results of Parts share its memory.
func (s *Buffer) Put(p Chunk, now int64) (whole []byte, accepted bool) {
	if len(p.Data) == 0 {
		return nil, false
	}
	i := slices.IndexFunc(s.parts, func(q Part) bool { return q.ID == p.ID })
	if p.Offset == 0 {
		if i >= 0 {
			s.parts = slices.Delete(s.parts, i, i+1)
		}
		s.makeSpace(p.Size)
		i = len(s.parts)
		// Preallocating is safe, because the leader already holds the whole proposal.
		s.parts = append(s.parts, Part{ID: p.ID, Size: p.Size, Data: bigcopy.Buffer(p.Size)})
	}
	if i < 0 || s.parts[i].Size != p.Size || len(s.parts[i].Data) != p.Offset {
		return nil, false
	}
	part := &s.parts[i]
	if cap(part.Data) < p.Size { // restored from a snapshot
		part.Data = bigcopy.Append(bigcopy.Buffer(p.Size), part.Data)
	}
	part.Data, part.Last = bigcopy.Append(part.Data, p.Data), now
	if !p.Last() {
		return nil, true
	}
	whole = part.Data
	s.parts = slices.Delete(s.parts, i, i+1)
	return whole, true
}

// makeSpace drops the least recently updated proposals until another size bytes fit.
func (s *Buffer) makeSpace(size int) {
	for {
		total, oldest := size, 0
		for i, p := range s.parts {
			total += p.Size
			if p.Last < s.parts[oldest].Last {
				oldest = i
			}
		}
		if total <= MaxSize || len(s.parts) == 0 {
			return
		}
		s.parts = slices.Delete(s.parts, oldest, oldest+1)
	}
}

// Expire drops the proposals that have timed out.
func (s *Buffer) Expire(now int64) {
	if len(s.parts) > 0 {
		s.parts = slices.DeleteFunc(s.parts, func(p Part) bool { return p.Last+timeout <= now })
	}
}

// Due returns the log time at which the next proposal times out.
func (s *Buffer) Due() (ms int64, ok bool) {
	for i, p := range s.parts {
		if end := p.Last + timeout; i == 0 || end < ms {
			ms = end
		}
	}
	return ms, len(s.parts) > 0
}

// Clear drops all proposals.
func (s *Buffer) Clear() { s.parts = nil }

// Parts returns a snapshot of the incomplete proposals.
func (s *Buffer) Parts() []Part { return slices.Clone(s.parts) }

// Load returns a Buffer that takes ownership of parts.
func Load(parts []Part) Buffer { return Buffer{parts} }
