package dict

import "slices"

// DropFirst removes the first n records of t in O(log n) by dropping whole subtrees. It invalidates
// the cursor.
func (c *Cursor) DropFirst(t *Table, n int) {
	if t.frozen {
		panic("dict: write to a snapshot")
	}
	if n <= 0 {
		return
	}
	if t.log.Active() {
		if snapshot := t.logFirst(n); snapshot != nil {
			defer snapshot.Release()
		}
	}
	t.freeze(0) // checkpoints cannot track a bulk removal
	t.writes++
	t.moves++
	if n >= t.size {
		t.root, t.size = node{}, 0
		return
	}
	t.size -= n
	t.root.dropFirst(n, &t.epochs)
	c.t, c.writes, c.found = t, t.writes-1, false
	c.rebalanceFirst()
}

// dropFirst removes the first k records of the subtree, which must hold more than k.
func (n *node) dropFirst(k int, epochs *Epochs) {
	n.own(epochs)
	if n.in == nil {
		n.removeRange(0, k)
		return
	}
	i := 0
	for ; k >= n.in.counts[i]; i++ {
		k -= n.in.counts[i]
	}
	if i > 0 {
		n.in = n.in.cutTail(i) // reallocate, since the old arrays may be large
	}
	if k > 0 {
		n.in.children[0].dropFirst(k, epochs)
		n.in.counts[0] -= k
	}
}

// removeRange removes the records [from, to) of a leaf.
func (n *node) removeRange(from, to int) {
	for i := from; i < to; i++ {
		n.dead += uint32(n.sizeOf(i))
	}
	copy(n.page[from*slotSize:], n.page[to*slotSize:int(n.n)*slotSize])
	n.n -= uint32(to - from)
	if n.refs != nil {
		n.refs = &refs{ptrs: slices.Concat(n.refs.ptrs[:from], n.refs.ptrs[to:])}
	}
}

// rebalanceFirst fixes the nodes that DropFirst left underfull, which can only be the first of each
// level. A fix may leave the parent underfull, so it restarts after each change.
func (c *Cursor) rebalanceFirst() {
	root := &c.t.root
	for again := true; again; {
		again = false
		for root.in != nil && len(root.in.children) == 1 {
			*root = root.in.children[0]
		}
		n := root
		for ; n.in != nil && !again; n = &n.in.children[0] {
			n.own(&c.t.epochs)
			kid := &n.in.children[0]
			kid.own(&c.t.epochs)
			switch {
			case kid.in != nil && len(kid.in.children) < minInner:
				c.t.rebalance(n.in, 0)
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
