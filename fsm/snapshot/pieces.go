package snapshot

import "github.com/raftkv/raftkv/fsm/chunk"

// pieces writes the proposals that still lack pieces, if there are any: for each its id,
// the size of the whole, when its latest piece came, and the bytes so far. The section is
// not optional: a program that skipped it would not run the proposal when the last piece
// comes, but others would.
func (c *chunkWriter) pieces(s *Frozen) {
	if len(s.Pieces) == 0 {
		return
	}
	c.begin(secPieces)
	c.number(uint64(len(s.Pieces)))
	for _, p := range s.Pieces {
		c.number(p.ID)
		c.number(uint64(p.Size))
		c.signed(p.Last)
		put(c, p.Data)
	}
	c.end()
}

func (l *loader) readPieces() {
	if l.Pieces != nil {
		l.corrupt("it has its unfinished proposals twice")
		return
	}
	l.Pieces = []chunk.Part{}
	for n := l.number(); n > 0 && l.err == nil; n-- {
		p := chunk.Part{ID: l.number()}
		size := l.number()
		p.Last = l.signed()
		have := l.number()
		if l.err == nil && (size > chunk.Most || have >= size) {
			l.corrupt("the sizes of an unfinished proposal cannot be")
			return
		}
		p.Size = int(size)
		if l.discard {
			l.skip(have)
			continue
		}
		l.pieces(have, func(b []byte) { p.Data = append(grow(p.Data, len(b), have), b...) })
		l.Pieces = append(l.Pieces, p)
	}
}
