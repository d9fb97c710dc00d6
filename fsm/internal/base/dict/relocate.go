package dict

// Relocate replaces the page that holds the record with the given rank by the result of move, which must be
// the page or a copy of it. It skips a page that a snapshot shares, or that holds one large record. It
// returns the first rank of the next page. rank must be below Len.
func (t *Table) Relocate(rank int, move func(page []byte) []byte) (next int) {
	n := &t.root
	for n.in != nil {
		i := 0
		for ; next+n.in.counts[i] <= rank; i++ {
			next += n.in.counts[i]
		}
		n = &n.in.children[i]
	}
	if t.epochs.Owns(n.epoch) && len(n.page) <= maxPage { // cursors and probes point to the node, and stay valid
		n.page = move(n.page)
	}
	return next + int(n.n)
}
