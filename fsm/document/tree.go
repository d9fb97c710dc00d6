package document

import (
	"bytes"
	"slices"
)

// tree is a container that has outgrown its buffer: an immutable B-tree whose nodes count their entries. The
// boundaries of its nodes differ between replicas, so nothing that clients can observe may depend on them.
type tree struct {
	root   *node
	layout layout // elements or indexedMembers
}

// node is a leaf, which has a run, or an inner node, which has children. Only a root may be empty.
type node struct {
	run
	children []*node
	first    []byte // the lowest name below the node
	last     uint64 // the highest ordinal below the node
	count    int    // of the entries below the node
	size     int    // of those entries, with their external values
}

const (
	maxLeafBytes   = 1536 // a leaf may exceed this by one entry
	maxLeafEntries = 256
	maxChildren    = 32

	treeOverhead      = 144 // a tree and its root
	referenceOverhead = 32
)

func emptyTree(l layout) *tree { return &tree{root: new(node), layout: l} }

func newLeaf(l layout, r run, count int) *node {
	n := &node{run: r, count: count, size: len(r.data)}
	for _, v := range r.refs {
		n.size += referenceOverhead + v.Size()
	}
	if l == indexedMembers {
		n.last, n.first = r.takeOrdinal(), textOf(r.take().data)
		for r.skip(1); len(r.data) > 0; r.skip(2) {
			n.last = max(n.last, r.takeOrdinal())
		}
	}
	return n
}

func newInner(children []*node) *node {
	n := &node{children: children, first: children[0].first}
	for _, c := range children {
		n.count, n.size, n.last = n.count+c.count, n.size+c.size, max(n.last, c.last)
	}
	return n
}

// parentsOf distributes nodes evenly over as few parents as possible. It takes ownership of the slice.
func parentsOf(nodes []*node) (parents []*node) {
	if len(nodes) > 0 && len(nodes) <= maxChildren {
		return []*node{newInner(nodes)}
	}
	for left := ceilDiv(len(nodes), maxChildren); left > 0; left-- {
		n := len(nodes) / left
		parents, nodes = append(parents, newInner(slices.Clone(nodes[:n]))), nodes[n:]
	}
	return parents
}

// rootOf returns the root of a tree with the given nodes, which have the same height.
func rootOf(nodes []*node) *node {
	for len(nodes) > 1 {
		nodes = parentsOf(nodes)
	}
	if len(nodes) == 0 {
		return new(node)
	}
	root := nodes[0]
	for len(root.children) == 1 {
		root = root.children[0]
	}
	return root
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// at returns the entry with the given rank.
func (t *tree) at(rank int) entry {
	n := t.root
	for n.children != nil {
		i := 0
		for ; rank >= n.children[i].count; i++ {
			rank -= n.children[i].count
		}
		n = n.children[i]
	}
	r := n.run
	r.skipEntries(t.layout, rank)
	return r.takeEntry(t.layout)
}

// find implements Value.find.
func (t *tree) find(name []byte) (rank int, e entry, ok bool) {
	n := t.root
	for n.children != nil {
		i, exact := slices.BinarySearchFunc(n.children, name, func(c *node, name []byte) int { return bytes.Compare(c.first, name) })
		if !exact {
			i = max(i-1, 0)
		}
		for _, c := range n.children[:i] {
			rank += c.count
		}
		n = n.children[i]
	}
	for r := n.run; len(r.data) > 0; rank++ {
		e.ordinal, e.name = r.takeOrdinal(), r.take()
		if order := bytes.Compare(textOf(e.name.data), name); order >= 0 {
			e.value = r.take()
			return rank, e, order == 0
		}
		r.skip(1)
	}
	return rank, entry{}, false
}

// lastMember returns the member that is last in order, and its rank. The tree must not be empty.
func (t *tree) lastMember() (rank int, e entry) {
	n := t.root
	for n.children != nil {
		i := 0
		for ; n.children[i].last != n.last; i++ {
			rank += n.children[i].count
		}
		n = n.children[i]
	}
	for r := n.run; ; rank++ {
		if e = r.takeEntry(indexedMembers); e.ordinal == n.last {
			return rank, e
		}
	}
}

// eachLeaf calls yield with the leaves that hold the entries from the given rank on, and with the number of
// entries to skip in each. It reports whether yield always returned true.
func (n *node) eachLeaf(from int, yield func(leaf *node, skip int) bool) bool {
	if n.children == nil {
		return from >= n.count || yield(n, from)
	}
	for _, c := range n.children {
		if from < c.count && !c.eachLeaf(from, yield) {
			return false
		}
		from = max(from-c.count, 0)
	}
	return true
}

// splice replaces the entries in [from, to) by the count entries of add.
type splice struct {
	layout   layout
	from, to int
	add      run
	count    int
}

func (t *tree) splice(from, to int, add ...entry) Value {
	s := splice{layout: t.layout, from: from, to: to, count: len(add)}
	for _, e := range add {
		s.add.addEntry(t.layout, e)
	}
	return Value{tree: &tree{rootOf(s.apply(nil, t.root)), t.layout}}
}

// apply appends the nodes that replace n to out.
func (s splice) apply(out []*node, n *node) []*node {
	if n.children == nil {
		head, tail := n.around(s.layout, s.from, s.to)
		return appendLeaves(out, s.layout, concat(head, s.add, tail), n.count-(s.to-s.from)+s.count)
	}
	i := 0
	for ; i < len(n.children)-1 && s.from >= n.children[i].count; i++ {
		s.from, s.to = s.from-n.children[i].count, s.to-n.children[i].count
	}
	children := append(make([]*node, 0, len(n.children)), n.children[:i]...)
	first := i
	for ; i == first || s.to > 0; i++ {
		c, part := n.children[i], s
		if part.to = min(s.to, c.count); part.count > 0 || part.to-part.from < c.count {
			children = part.apply(children, c)
		}
		s = splice{layout: s.layout, to: s.to - c.count}
	}
	children = mergeSparse(s.layout, append(children, n.children[i:]...), first)
	return append(out, parentsOf(children)...)
}

// mergeSparse joins nodes[i] with a neighbor if it is less than a quarter full.
func mergeSparse(l layout, nodes []*node, i int) []*node {
	if i >= len(nodes) || len(nodes) < 2 {
		return nodes
	}
	if n := nodes[i]; len(n.children) >= maxChildren/4 || n.children == nil && (len(n.data) >= maxLeafBytes/4 || n.count >= maxLeafEntries/4) {
		return nodes
	}
	i = min(i, len(nodes)-2)
	a, b := nodes[i], nodes[i+1]
	if a.children == nil {
		return slices.Replace(nodes, i, i+2, appendLeaves(nil, l, concat(a.run, b.run), a.count+b.count)...)
	}
	return slices.Replace(nodes, i, i+2, parentsOf(slices.Concat(a.children, b.children))...)
}

// appendLeaves distributes the count entries of r evenly over leaves. It takes ownership of r.
func appendLeaves(out []*node, l layout, r run, count int) []*node {
	n := max(ceilDiv(len(r.data), maxLeafBytes), ceilDiv(count, maxLeafEntries))
	switch {
	case count == 0:
		return out
	case n == 1 || count == 1:
		return append(out, newLeaf(l, r, count))
	}
	w := leafWriter{layout: l, maxBytes: ceilDiv(len(r.data), n), maxEntries: ceilDiv(count, n), leaves: out}
	for range count {
		w.add(r.takeEntry(l))
	}
	return w.flush()
}

// leafWriter copies a sequence of entries into leaves.
type leafWriter struct {
	layout               layout
	maxBytes, maxEntries int

	leaves  []*node
	pending run
	count   int // of the pending entries
}

func newLeafWriter(l layout) leafWriter {
	return leafWriter{layout: l, maxBytes: maxLeafBytes * 7 / 8, maxEntries: maxLeafEntries}
}

func (w *leafWriter) add(e entry) {
	w.pending.addEntry(w.layout, e)
	if w.count++; w.count >= w.maxEntries || len(w.pending.data) >= w.maxBytes {
		w.flush()
	}
}

// flush ends the current leaf and returns all leaves.
func (w *leafWriter) flush() []*node {
	if w.count > 0 {
		w.leaves = append(w.leaves, newLeaf(w.layout, concat(w.pending), w.count))
		w.pending, w.count = run{w.pending.data[:0], w.pending.refs[:0]}, 0
	}
	return w.leaves
}

func (w *leafWriter) finish() Value {
	return Value{tree: &tree{rootOf(w.flush()), w.layout}}
}
