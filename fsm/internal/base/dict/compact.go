package dict

// minSlackDivisor is the share of their pages that sibling leaves must waste to be worth compacting.
const minSlackDivisor = 20

// Compact fills the pages of the leaf that holds the record with the given rank and of its siblings, and drops the pages
// that become empty. It skips pages that a snapshot shares. It returns the first rank after those leaves, and the
// bytes freed. rank must be below Len. Compact invalidates all cursors, but changes no record.
func (c *Cursor) Compact(t *Table, rank int) (next, freed int) {
	parent, minChildren := t.root.in, 2
	if parent == nil {
		return t.size, 0
	}
	for parent.children[0].in != nil {
		i := 0
		for ; next+parent.counts[i] <= rank; i++ {
			next += parent.counts[i]
		}
		parent, minChildren = parent.children[i].in, minInner
	}
	for _, count := range parent.counts {
		next += count
	}
	size, used := parent.pageBytes()
	if size-used < size/minSlackDivisor {
		return next, 0
	}
	t.writes++
	t.moves++
	movable := func(n *node) bool { return t.epochs.Owns(n.epoch) && !n.dense && len(n.page) <= maxPage }
	children := len(parent.children)
	for i := 0; i < len(parent.children); i++ {
		if !movable(&parent.children[i]) {
			continue
		}
		for len(parent.children) > max(i+1, minChildren) && movable(&parent.children[i+1]) && parent.fillLeaf(i, &c.pages) {
			parent.drop(i + 1)
		}
		parent.children[i].trim(&c.pages)
	}
	if len(parent.children) < children {
		*parent = *parent.clone() // frees the unused capacity of its arrays
	}
	clear(c.pages.spare[:])
	after, _ := parent.pageBytes()
	return next, size - after
}

// pageBytes returns the size of the children's pages, and how much of it is in use.
func (n *inner) pageBytes() (size, used int) {
	for i := range n.children {
		size, used = size+len(n.children[i].page), used+n.children[i].used()
	}
	return size, used
}

// fillLeaf moves as many records as fit into the page of leaf i from the next leaf, and reports whether that is now empty.
func (n *inner) fillLeaf(i int, pages *pool) (emptied bool) {
	left, right := &n.children[i], &n.children[i+1]
	k := 0
	for free := len(left.page) - left.used(); k < int(right.n); k++ {
		if free -= slotSize + right.sizeOf(k); free < 0 {
			break
		}
	}
	if k == 0 {
		return false
	}
	if left.dead > 0 {
		left.repack(pages)
	}
	for j := range k {
		r := right.record(j)
		left.insert(int(left.n), right.pos(j), left.write(r.Key, nil, r.Data), r.Ref)
	}
	right.removeRange(0, k)
	n.counts[i], n.counts[i+1] = int(left.n), int(right.n)
	if right.n > 0 {
		n.pos[i+1], n.keys[i+1] = separatorOf(left, right)
	}
	return right.n == 0
}
