package dict

// A Table takes 176 bytes, which is much for a few records. The owner of such a table may keep it bare: only its page
// and the number of its records. Open derives the rest from the slots.
const (
	maxBareRecords = 16       // bounds the cost of Open
	maxBarePage    = 32 << 10 // a slot holds the whole offset of its record
)

// Bare returns the page that can stand in for t. ok is false if t is empty or too large, or if it has other state, such
// as a shared page or an active undo log. The caller must keep either t or the page.
func (t *Table) Bare() (page []byte, ok bool) {
	n := &t.root
	return n.page, 0 < n.n && n.n <= maxBareRecords && len(n.page) <= maxBarePage && n.dead == 0 && n.refs == nil &&
		t.epochs.Owns(n.epoch) && !t.needsOldRecords()
}

// Open makes t the table of a page from Bare that holds n records, and returns t. It does not copy the page. Several
// tables may read one page, but a table that is written must be its only user.
func (t *Table) Open(page []byte, n int) *Table {
	leaf, low := node{page: page, n: uint32(n)}, uint32(len(page))
	for i := range n {
		low = min(low, leaf.offset(i))
	}
	leaf.low = low
	*t = Table{root: leaf, size: n, writes: t.writes + 1, moves: t.moves + 1} // invalidates cursors and probes
	return t
}

// Open is like Table.Open, but reuses the last table passed to Recycle. With a nil page it returns an empty table.
func (k *Workspace) Open(page []byte, n int) *Table {
	t := k.spare
	if k.spare = nil; t == nil {
		t = New()
	}
	return t.Open(page, n)
}

// Recycle takes a table that its bare page has replaced.
func (k *Workspace) Recycle(t *Table) { t.root, k.spare = node{}, t }
