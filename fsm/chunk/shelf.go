package chunk

import "slices"

const (
	// Most is the largest size of a whole form, and of all unfinished proposals together.
	Most = 1 << 30
	// patience is how long an unfinished proposal waits for its next piece, in
	// milliseconds of the logged clock. By then its leader has long refused it.
	patience = 120_000
)

// Part is a proposal that still lacks pieces.
type Part struct {
	ID   uint64
	Size int   // of the whole
	Last int64 // when its latest piece came, by the logged clock
	Data []byte
}

// Shelf holds the proposals that still lack pieces, in the order in which they began. It
// depends on nothing but its calls. The zero value is empty.
type Shelf struct{ parts []Part }

// Put adds a piece that came at this time of the logged clock. taken is false if the
// piece is not the next one of its proposal. With the last piece, Put returns the whole
// form and takes it off the shelf. It belongs to the caller.
func (s *Shelf) Put(p Piece, now int64) (whole []byte, taken bool) {
	if len(p.Data) == 0 {
		return nil, false
	}
	i := slices.IndexFunc(s.parts, func(q Part) bool { return q.ID == p.ID })
	if p.At == 0 {
		if i >= 0 {
			s.parts = slices.Delete(s.parts, i, i+1)
		}
		s.makeRoom(p.Size)
		i = len(s.parts)
		// The leader has the whole proposal, or there would be no pieces.
		s.parts = append(s.parts, Part{ID: p.ID, Size: p.Size, Data: make([]byte, 0, p.Size)})
	}
	if i < 0 || s.parts[i].Size != p.Size || len(s.parts[i].Data) != p.At {
		return nil, false
	}
	part := &s.parts[i]
	if cap(part.Data) < p.Size { // it is from a snapshot
		part.Data = append(make([]byte, 0, p.Size), part.Data...)
	}
	part.Data, part.Last = append(part.Data, p.Data...), now
	if !p.Last() {
		return nil, true
	}
	whole = part.Data
	s.parts = slices.Delete(s.parts, i, i+1)
	return whole, true
}

// makeRoom drops the proposals that have waited longest, until one of this size fits.
func (s *Shelf) makeRoom(size int) {
	for {
		total, longest := size, 0
		for i, p := range s.parts {
			total += p.Size
			if p.Last < s.parts[longest].Last {
				longest = i
			}
		}
		if total <= Most || len(s.parts) == 0 {
			return
		}
		s.parts = slices.Delete(s.parts, longest, longest+1)
	}
}

// Expire drops the proposals that have waited too long.
func (s *Shelf) Expire(now int64) {
	if len(s.parts) > 0 {
		s.parts = slices.DeleteFunc(s.parts, func(p Part) bool { return p.Last+patience <= now })
	}
}

// Due returns when Expire will have something to drop, if no more pieces come.
func (s *Shelf) Due() (ms int64, ok bool) {
	for i, p := range s.parts {
		if end := p.Last + patience; i == 0 || end < ms {
			ms = end
		}
	}
	return ms, len(s.parts) > 0
}

// Clear drops everything.
func (s *Shelf) Clear() { s.parts = nil }

// Parts returns the unfinished proposals. The result does not change when more pieces
// come.
func (s *Shelf) Parts() []Part { return slices.Clone(s.parts) }

// Load returns a Shelf with these parts. They belong to it from now on.
func Load(parts []Part) Shelf { return Shelf{parts} }
