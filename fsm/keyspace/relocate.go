package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// A Relocation is one pass over the pages that hold the keys and their deadlines. It changes nothing that a
// command or snapshot can observe. Writes between its steps may make it miss or repeat some pages.
type Relocation struct {
	// Move returns a page, or a copy that replaces it.
	Move func(page []byte) []byte

	at tablePass
}

// Step visits up to n pages, and reports whether any may remain. It counts as a write to s.
func (r *Relocation) Step(s *Space, n int) (more bool) {
	for ; n > 0; n-- {
		t := r.at.table(s)
		if t == nil {
			return false
		}
		r.at.rank = t.Relocate(r.at.rank, r.Move)
	}
	return true
}

// A Compaction is like a Relocation, but moves the records into fewer pages. The zero value is ready to use.
type Compaction struct{ at tablePass }

// Step visits up to a few hundred pages. It returns the bytes freed, and whether any pages may remain. It counts as
// a write to s.
func (c *Compaction) Step(s *Space) (freed int, more bool) {
	t := c.at.table(s)
	if t == nil {
		return 0, false
	}
	c.at.rank, freed = s.dbs[c.at.db].cursor.Compact(t, c.at.rank)
	return freed, true
}

// tablePass is a position among the records of all tables.
type tablePass struct{ db, index, rank int } // db is an index into Space.dbs

// table advances to the next table that has a record at the position. It returns nil at the end.
func (p *tablePass) table(s *Space) *dict.Table {
	for p.db < len(s.dbs) {
		switch tables := s.dbs[p.db].tables(); {
		case p.index == len(tables):
			p.db, p.index = p.db+1, 0
		case p.rank >= tables[p.index].Len():
			p.index, p.rank = p.index+1, 0
		default:
			return tables[p.index]
		}
	}
	return nil
}
