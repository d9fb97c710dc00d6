package dict

// Delete removes the record at the cursor, if there is one.
func (c *Cursor) Delete() (ok bool) {
	if !c.found || c.writes != c.t.writes {
		return false
	}
	if c.t.needsOldRecords() {
		c.beforeWrite(c.leaf.key(c.i), 0, true)
	}
	c.own()
	c.t.writes++ // invalidate the cursor
	c.leaf.remove(c.i)
	c.adjustCounts(-1)
	c.shrink()
	return true
}

// DeleteWhile removes consecutive records, starting with the one at the cursor, as long as fn returns true
// for them. It may stop after any record, and does at the end of the page. fn must not use the table.
func (c *Cursor) DeleteWhile(fn func(pos uint64, r Record) bool) {
	if !c.found || c.writes != c.t.writes || !fn(c.pos, c.Record()) {
		return
	}
	if !c.t.needsOldRecords() {
		c.own()
		n, end := c.leaf, c.i+1
		for end < int(n.n) && fn(n.pos(end), n.record(end)) {
			end++
		}
		n.removeRange(c.i+1, end)
		c.adjustCounts(c.i + 1 - end)
	}
	c.Delete()
}

// shrink rebalances underfull nodes from the leaf up.
func (c *Cursor) shrink() {
	n, size := c.leaf, len(c.leaf.page)
	if n.trim(&c.pages); len(n.page) != size && c.OnShrink != nil {
		c.OnShrink()
	}
	d := c.depth - 1
	if d >= 0 && n.used() < minPage {
		c.t.moves++
		parent := c.steps[d].n
		if !c.joinLeaf(parent.in, c.steps[d].i) {
			return
		}
		n = parent
		for d--; d >= 0 && len(n.in.children) < minInner; d-- {
			parent, i := c.steps[d].n, c.steps[d].i
			if i > 0 {
				i-- // pair with the left sibling; the first child pairs with its right
			}
			c.t.rebalance(parent.in, i)
			n = parent
		}
	}
	root := &c.t.root
	for root.in != nil && len(root.in.children) == 1 {
		*root = root.in.children[0]
	}
	if root.in == nil && root.n == 0 {
		*root = node{}
	}
}

// joinLeaf merges the underfull leaf i into a sibling and reports whether it did. Leaves stay
// separate only if their combined size exceeds mergePage, which bounds wasted space.
func (c *Cursor) joinLeaf(parent *inner, i int) bool {
	kids := parent.children
	if kids[i].n == 0 && len(kids) > 1 {
		parent.drop(i)
		return true
	}
	used := kids[i].used()
	switch {
	case i > 0 && kids[i-1].used()+used <= mergePage:
		i--
	case i+1 < len(kids) && kids[i+1].used()+used <= mergePage:
	default:
		return false
	}
	kids[i].join(&kids[i+1], &c.pages)
	kids[i].epoch = c.t.epochs.now
	parent.counts[i] += parent.counts[i+1]
	parent.drop(i + 1)
	return true
}

// rebalance fixes the inner nodes i and i+1 of parent, one of which is underfull. It merges them
// or, if the result would be too large, splits their children evenly.
func (t *Table) rebalance(parent *inner, i int) {
	left, right := &parent.children[i], &parent.children[i+1]
	left.own(&t.epochs)
	at := len(left.in.children)
	total := at + len(right.in.children)
	left.in.append(right.in)
	// Separator 0 was unused in the right node and now needs a value.
	left.in.pos[at], left.in.keys[at] = parent.pos[i+1], parent.keys[i+1]
	if total <= maxInner*3/4 { // leave slack so the next insert does not split again
		parent.counts[i] += parent.counts[i+1]
		parent.drop(i + 1)
		return
	}
	parent.pos[i+1], parent.keys[i+1] = left.in.pos[total/2], left.in.keys[total/2]
	*right = node{epoch: t.epochs.now, in: left.in.cutTail(total / 2)}
	parent.counts[i], parent.counts[i+1] = left.size(), right.size()
}
