package dict

// DropFirst removes the first n records of a table in O(log n): it drops whole subtrees
// and repairs the nodes at the edge. After that the cursor has no valid position.
func (c *Cursor[P]) DropFirst(t *Table[P], n int) {
	if t.frozen {
		panic("dict: write to a snapshot")
	}
	if n <= 0 {
		return
	}
	if t.log.On() {
		t.noteFirst(min(n, t.size))
	}
	t.freeze(0) // the records do not change one by one
	t.writes++
	t.moves++
	if n >= t.size {
		t.root, t.size = node[P]{}, 0
		return
	}
	t.size -= n
	t.root.dropFirst(n, &t.epochs)
	c.t, c.writes, c.found = t, t.writes-1, false
	c.mendFirst()
}

// dropFirst removes the first k records in and below n, which must have more.
func (n *node[P]) dropFirst(k int, epochs *Epochs) {
	n.own(epochs)
	if n.in == nil {
		n.removeFirst(k)
		return
	}
	i := 0
	for ; k >= n.in.counts[i]; i++ {
		k -= n.in.counts[i]
	}
	if i > 0 {
		n.in = n.in.cutTail(i) // in new arrays: the old ones may be large
	}
	if k > 0 {
		n.in.kids[0].dropFirst(k, epochs)
		n.in.counts[0] -= k
	}
}

// removeFirst removes the first k records of a leaf.
func (n *node[P]) removeFirst(k int) {
	for i := range k {
		n.dead += uint32(n.sizeOf(i))
	}
	copy(n.page, n.page[k*slotSize:int(n.n)*slotSize])
	n.n -= uint32(k)
	if n.refs != nil {
		n.refs = &refs[P]{of: append([]*P(nil), n.refs.of[k:]...)}
	}
}

// mendFirst repairs nodes that DropFirst left too empty. Only the first node of each
// level can be. A repair may leave the parent with too few children, so it starts again
// after each change.
func (c *Cursor[P]) mendFirst() {
	root := &c.t.root
	for again := true; again; {
		again = false
		for root.in != nil && len(root.in.kids) == 1 {
			*root = root.in.kids[0]
		}
		n := root
		for ; n.in != nil && !again; n = &n.in.kids[0] {
			n.own(&c.t.epochs)
			kid := &n.in.kids[0]
			kid.own(&c.t.epochs)
			switch {
			case kid.in != nil && len(kid.in.kids) < minInner:
				c.t.level(n.in, 0)
				again = true
			case kid.in == nil:
				kid.trim(&c.pages)
				again = kid.used() < minPage && c.joinLeaf(n.in, 0)
			}
		}
		if root.in == nil {
			root.own(&c.t.epochs)
			root.trim(&c.pages)
		}
	}
}
