package keyspace

// A Relocation is one pass over the pages that hold the keys and their deadlines. It changes nothing that a
// command or snapshot can observe. Writes between its steps may make it miss or repeat some pages.
type Relocation struct {
	// Move returns a page, or a copy that replaces it.
	Move func(page []byte) []byte

	db, table, rank int // db is an index into Space.dbs
}

// Step visits up to n pages, and reports whether any may remain. It counts as a write to s.
func (r *Relocation) Step(s *Space, n int) (more bool) {
	for n > 0 && r.db < len(s.dbs) {
		switch tables := s.dbs[r.db].tables(); {
		case r.table == len(tables):
			r.db, r.table = r.db+1, 0
		case r.rank >= tables[r.table].Len():
			r.table, r.rank = r.table+1, 0
		default:
			r.rank = tables[r.table].Relocate(r.rank, r.Move)
			n--
		}
	}
	return r.db < len(s.dbs)
}
