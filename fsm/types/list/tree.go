package list

import "slices"

const (
	// maxChildren is the maximum fanout. A node with fewer than minChildren children is merged with a
	// sibling if the result has at most maxMergedChildren.
	maxChildren                    = 64
	minChildren, maxMergedChildren = maxChildren / 4, maxChildren * 3 / 4
)

// node is a leaf (in == nil) or a reference to an inner node, stored inline in its parent's array.
// Its page or inner node may be modified in place only if epoch equals the list's. Lists with equal
// epochs never share an array.
type node struct {
	in    *inner
	epoch uint64
	page  // leaves only
}

// inner is an inner node. Its slices are non-empty and have equal length.
type inner struct {
	children []node
	counts   []int // elements under each child
	settled  bool  // no leaf below can go cold; may be false although that is so
}

// size returns the number of elements in the subtree.
func (n *node) size() int {
	if n.in == nil {
		return int(n.n)
	}
	sum := 0
	for _, c := range n.in.counts {
		sum += c
	}
	return sum
}

// joined returns the encoded elements of a subtree that has only packed pages. It copies them unless n is a leaf.
func (n *node) joined() (elements []byte) {
	if n.in == nil {
		return n.buf[n.lo:n.hi]
	}
	for i := range n.in.children {
		elements = append(elements, n.in.children[i].joined()...)
	}
	return elements
}

// own makes n's page or inner node writable. n itself must already be writable: either the root or
// a child of an owned node.
func (l *List) own(n *node) {
	if n.epoch == l.epoch {
		return
	}
	n.epoch = l.epoch
	switch {
	case n.in != nil:
		n.in = &inner{children: slices.Clone(n.in.children), counts: slices.Clone(n.in.counts)}
	case !n.large:
		buf := make([]byte, len(n.buf))
		copy(buf[n.lo:], n.buf[n.lo:n.hi])
		n.buf = buf
	}
}

// child returns the child that holds element i and the index within it. An index on a boundary maps
// to the start of the right child, or to the end of the left child if left is set.
func (in *inner) child(i, size int, left bool) (k, at int) {
	if i > size/2 { // search from the nearer end
		k = len(in.counts) - 1
		rest := size - in.counts[k]
		for i < rest || left && i == rest && k > 0 {
			k--
			rest -= in.counts[k]
		}
		return k, i - rest
	}
	for k < len(in.counts)-1 && (i > in.counts[k] || !left && i == in.counts[k]) {
		i -= in.counts[k]
		k++
	}
	return k, i
}

// leaf returns the leaf that holds element i and the index within it. left has the same meaning as
// in inner.child.
func (l *List) leaf(i int, left bool) (n *node, at int) {
	n, size := &l.root, l.n
	for n.in != nil {
		var k int
		k, i = n.in.child(i, size, left)
		size = n.in.counts[k]
		n = &n.in.children[k]
	}
	return n, i
}

// edit is like leaf, but makes the leaf writable and adds change to the element counts of its
// ancestors.
func (l *List) edit(i int, left bool, change int) (n *node, at int) {
	n, size := &l.root, l.n
	l.own(n)
	for n.in != nil {
		var k int
		k, i = n.in.child(i, size, left)
		size = n.in.counts[k]
		n.in.counts[k] += change
		n = &n.in.children[k]
		l.own(n)
	}
	l.n += change
	return n, i
}

// insertWithSplit inserts v before element i when the leaf is full, splitting nodes as needed.
func (l *List) insertWithSplit(i int, v []byte) {
	l.own(&l.root)
	l.growRoot(l.insertInSubtree(&l.root, i, l.n, v))
	l.n++
}

// growRoot adds levels above the root until they also hold its new right siblings.
func (l *List) growRoot(more []node) {
	for len(more) > 0 {
		old := l.root
		l.root = node{epoch: l.epoch, in: &inner{children: []node{old}, counts: []int{old.size()}}}
		more = l.insertChildren(&l.root, 0, more)
	}
}

// insertInSubtree inserts v into an owned subtree of the given size and returns any new right siblings.
func (l *List) insertInSubtree(n *node, i, size int, v []byte) (more []node) {
	if n.in == nil {
		return l.insertInLeaf(n, i, v)
	}
	k, at := n.in.child(i, size, true)
	kid := &n.in.children[k]
	l.own(kid)
	more = l.insertInSubtree(kid, at, n.in.counts[k], v)
	n.in.counts[k], n.in.settled = kid.size(), false
	return l.insertChildren(n, k, more)
}

// insertInLeaf splits an owned leaf to add an element.
func (l *List) insertInLeaf(n *node, i int, v []byte) (more []node) {
	fresh := node{epoch: l.epoch}
	if len(v) > maxPacked {
		fresh.page = largePage(v)
	} else {
		fresh.insert(0, v)
	}
	switch i {
	case int(n.n):
		if i > 0 {
			return []node{fresh}
		}
		*n = fresh
		return nil
	case 0:
		old := *n
		*n = fresh
		return []node{old}
	}
	tail := node{epoch: l.epoch, page: n.cutTail(i)}
	switch {
	case n.fits(v):
		n.insert(i, v)
	case tail.fits(v):
		tail.insert(0, v)
	default:
		return []node{fresh, tail}
	}
	return []node{tail}
}

// insertChildren inserts nodes after child k of an owned node. If the node overflows, it splits and returns
// the new sibling.
func (l *List) insertChildren(n *node, k int, more []node) []node {
	if len(more) == 0 {
		return nil
	}
	in := n.in
	counts := make([]int, len(more))
	for i := range more {
		counts[i] = more[i].size()
	}
	in.children = slices.Insert(in.children, k+1, more...)
	in.counts = slices.Insert(in.counts, k+1, counts...)
	if len(in.children) <= maxChildren {
		return nil
	}
	// Split unevenly at either end of the list, so that pushes produce full nodes.
	at := len(in.children) / 2
	switch k + 1 + len(more) {
	case len(in.children):
		at = maxChildren
	case 1 + len(more):
		at = len(in.children) - maxChildren
	}
	right := node{epoch: l.epoch, in: &inner{children: slices.Clone(in.children[at:]), counts: slices.Clone(in.counts[at:])}}
	clear(in.children[at:]) // for the garbage collector
	in.children, in.counts = in.children[:at], in.counts[:at]
	return []node{right}
}

// deleteInSubtree removes the elements in [from, to) from an owned subtree of the given size. The subtree
// must not become empty.
func (l *List) deleteInSubtree(n *node, from, to, size int) {
	if n.in == nil {
		l.bytes -= n.cut(from, to)
		return
	}
	in := n.in
	k, at := in.child(from, size, false)
	first, gone := k, k // range of children removed entirely
	for left := to - from; left > 0; k++ {
		here := min(in.counts[k]-at, left)
		if left -= here; here == in.counts[k] {
			l.unaccount(&in.children[k])
			gone = k + 1
		} else {
			if here < in.counts[k] && at > 0 {
				first, gone = k+1, k+1
			}
			kid := &in.children[k]
			l.own(kid)
			l.deleteInSubtree(kid, at, at+here, in.counts[k])
			in.counts[k] -= here
		}
		at = 0
	}
	in.children = slices.Delete(in.children, first, gone)
	in.counts = slices.Delete(in.counts, first, gone)
	l.mergeSmall(in, first)
	l.mergeSmall(in, first-1)
}

// mergeSmall merges child k of an owned node with a sibling if either is underfull.
func (l *List) mergeSmall(in *inner, k int) {
	for _, left := range [2]int{k, k - 1} {
		if left >= 0 && left+1 < len(in.children) && in.children[left].shouldJoin(&in.children[left+1]) {
			l.join(in, left)
		}
	}
}

// shouldJoin reports whether the siblings n and m should be merged.
func (n *node) shouldJoin(m *node) bool {
	if n.in != nil {
		a, b := len(n.in.children), len(m.in.children)
		return min(a, b) < minChildren && a+b <= maxMergedChildren
	}
	a, b := n.used(), m.used()
	return !n.large && !m.large && min(a, b) < minPage && a+b <= maxMergedPage
}

// join merges child k+1 into child k.
func (l *List) join(in *inner, k int) {
	a, b := &in.children[k], &in.children[k+1]
	l.own(a)
	if a.in == nil {
		a.page.join(&b.page)
	} else {
		seam := len(a.in.children)
		a.in.settled = a.in.settled && b.in.settled
		a.in.children = append(a.in.children, b.in.children...)
		a.in.counts = append(a.in.counts, b.in.counts...)
		l.mergeSmall(a.in, seam)
	}
	in.counts[k] += in.counts[k+1]
	in.children = slices.Delete(in.children, k+1, k+2)
	in.counts = slices.Delete(in.counts, k+1, k+2)
}

// rebalance merges underfull nodes on the path to element i.
func (l *List) rebalance(i int) {
	l.own(&l.root)
	l.rebalanceSubtree(&l.root, i, l.n)
	l.collapseRoot()
}

func (l *List) rebalanceSubtree(n *node, i, size int) {
	if n.in == nil {
		return
	}
	k, at := n.in.child(i, size, false)
	kid := &n.in.children[k]
	l.own(kid)
	l.rebalanceSubtree(kid, at, n.in.counts[k])
	l.mergeSmall(n.in, k)
}

// collapseRoot removes roots that have a single child.
func (l *List) collapseRoot() {
	for l.root.in != nil && len(l.root.in.children) == 1 {
		l.root = l.root.in.children[0]
	}
}

// unaccount subtracts the subtree's elements from the list's size totals.
func (l *List) unaccount(n *node) {
	if n.in == nil {
		l.bytes -= n.used()
		l.large -= int32(n.longElements())
		if n.cold != nil {
			l.saved -= n.cold.Saved()
		}
		return
	}
	for i := range n.in.children {
		l.unaccount(&n.in.children[i])
	}
}

// ascend calls fn for each element starting at index i, until fn returns false. If keep is set, it caches the
// first leaf if that is cold.
func (n *node) ascend(i, size int, keep bool, fn func(v []byte) bool) bool {
	if n.in == nil {
		p := n.view(keep)
		at := p.offset(i)
		for ; i < int(p.n); i++ {
			var v []byte
			if v, at = p.next(at); !fn(v) {
				return false
			}
		}
		return true
	}
	k, at := n.in.child(i, size, false)
	for ; k < len(n.in.children); k++ {
		if !n.in.children[k].ascend(at, n.in.counts[k], keep, fn) {
			return false
		}
		at, keep = 0, false
	}
	return true
}

// descend calls fn for the elements before index i in reverse order, until fn returns false.
func (n *node) descend(i, size int, keep bool, fn func(v []byte) bool) bool {
	if n.in == nil {
		p := n.view(keep)
		at := p.offset(i)
		for ; i > 0; i-- {
			var v []byte
			if v, at = p.prev(at); !fn(v) {
				return false
			}
		}
		return true
	}
	k, at := n.in.child(i, size, true)
	for ; k >= 0; k-- {
		if !n.in.children[k].descend(at, n.in.counts[k], keep, fn) {
			return false
		}
		if k > 0 {
			at, keep = n.in.counts[k-1], false
		}
	}
	return true
}

// removeIn applies r to the leaf that holds element i and returns the number of elements removed.
func (l *List) removeIn(i int, r removal) (removed int) {
	n, at := l.leaf(i, false)
	start := i - at // index of the leaf's first element
	r.limit = min(r.limit, n.count(r.v, r.from, r.to))
	switch r.limit {
	case 0:
	case int(n.n):
		l.Delete(start, start+r.limit)
	case 1: // Delete moves only the shorter side
		at := start + n.find(r)
		l.Delete(at, at+1)
	default:
		n, _ = l.edit(i, false, -r.limit)
		n.remove(r)
		l.bytes -= r.limit * itemSize(len(r.v))
		if n.used() < minPage {
			l.rebalance(start)
		}
	}
	return r.limit
}
