package dict

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Builder constructs a table in bulk. It writes ascending records straight into full pages, and
// creates the inner nodes at the end. After a record that is out of order, it falls back to ordinary
// inserts. The zero value is ready to use.
type Builder struct {
	leaves []node    // completed leaves
	open   node      // leaf being filled; its page is nil or maxPage long, and its refs is nil
	ptrs   []*Object // pointers of open's records, up to the last one that is not nil
	size   int
	last   uint64 // position of the last record

	// unordered holds all records once one has arrived out of order.
	unordered *Table
	cursor    *Cursor
}

// Len returns the number of records.
func (b *Builder) Len() int {
	if b.unordered != nil {
		return b.unordered.Len()
	}
	return b.size
}

// Add copies a record whose data is head followed by r.Data. It returns false if the record exists.
func (b *Builder) Add(pos uint64, head []byte, r Record) bool {
	if b.unordered != nil || pos <= b.last && !b.precedes(pos, r.Key) {
		return b.insert(pos, head, r)
	}
	n, need := &b.open, slotSize+recordSize(len(r.Key), len(head)+len(r.Data))
	b.size, b.last = b.size+1, pos
	if int(n.low)-int(n.n)*slotSize < need {
		b.seal()
		if need > maxPage {
			big := node{page: newPage(need)}
			big.low = uint32(len(big.page))
			big.insert(0, pos, big.write(r.Key, head, r.Data), r.Ref)
			b.addLeaves(big)
			return true
		}
		if n.page == nil {
			n.page, n.low = make([]byte, maxPage), maxPage
		}
	}
	slot := n.page[n.n*slotSize:][:slotSize]
	binary.LittleEndian.PutUint64(slot, pos)
	setOffset(slot, n.write(r.Key, head, r.Data))
	if r.Ref != nil {
		b.ptrs = append(append(b.ptrs, make([]*Object, int(n.n)-len(b.ptrs))...), r.Ref)
	}
	n.n++
	return true
}

// Join moves the records of next into b, and leaves next empty. It copies no record if they all
// follow b's records. It returns false if both Builders hold the same record.
func (b *Builder) Join(next *Builder) (ok bool) {
	if next.Len() == 0 {
		return true
	}
	next.seal()
	if b.unordered != nil || next.unordered != nil || !b.precedes(next.leaves[0].pos(0), next.leaves[0].key(0)) {
		ok = true
		next.Table().Ascend(0, func(pos uint64, r Record) bool {
			ok = b.Add(pos, nil, r)
			return ok
		})
		return ok
	}
	b.seal()
	b.addLeaves(next.leaves...)
	b.size, b.last = b.size+next.size, next.last
	next.reset()
	return true
}

// Table returns the table and leaves b empty.
func (b *Builder) Table() *Table {
	defer b.reset()
	if b.unordered != nil {
		return b.unordered
	}
	b.seal()
	level := b.leaves
	if len(level) == 0 {
		return New()
	}
	for len(level) > 1 {
		level = parentsOf(level)
	}
	return &Table{root: level[0], size: b.size}
}

// Resume undoes Table: it moves the records of t back into b, so that more can be added. b must be empty, and t must
// not be used afterwards.
func (b *Builder) Resume(t *Table) {
	t.root.eachLeaf(sortKey{}, func(n *node) bool {
		if n.n > 0 {
			b.addLeaves(*n)
			b.size, b.last = b.size+int(n.n), n.pos(int(n.n)-1)
		}
		return true
	})
}

// reset empties b but keeps its buffers. The open leaf must be empty.
func (b *Builder) reset() {
	clear(b.leaves)
	*b = Builder{leaves: b.leaves[:0], open: b.open, ptrs: b.ptrs}
}

// precedes reports whether all records sort before (pos, key).
func (b *Builder) precedes(pos uint64, key []byte) bool {
	if b.size == 0 || pos != b.last {
		return b.size == 0 || pos > b.last
	}
	n := &b.open
	if n.n == 0 {
		n = &b.leaves[len(b.leaves)-1]
	}
	return bigcopy.Compare(n.key(int(n.n)-1), key) < 0
}

func (b *Builder) insert(pos uint64, head []byte, r Record) bool {
	if b.unordered == nil {
		t := b.Table()
		b.unordered, b.cursor = t, new(Cursor)
	}
	if b.cursor.Seek(b.unordered, pos, r.Key, nil) {
		return false
	}
	b.cursor.Put(r.Key, head, r.Data, r.Ref)
	return true
}

// seal completes the open leaf. If it would waste an eighth of its page, the records move to a
// smaller page and the large one is used again.
func (b *Builder) seal() {
	if b.open.n == 0 {
		return
	}
	leaf := b.open
	if used := leaf.used(); used <= maxPage-maxPage/8 {
		leaf.pack(newPage(used), &b.open, 0, int(leaf.n))
		b.open.n, b.open.low = 0, maxPage
	} else {
		b.open = node{}
	}
	if len(b.ptrs) > 0 {
		leaf.refs = &refs{ptrs: make([]*Object, leaf.n)}
		copy(leaf.refs.ptrs, b.ptrs)
		clear(b.ptrs)
		b.ptrs = b.ptrs[:0]
	}
	b.addLeaves(leaf)
}

func (b *Builder) addLeaves(leaves ...node) {
	if len(b.leaves)+len(leaves) > cap(b.leaves) { // doubling leaves less garbage than append's growth
		b.leaves = slices.Grow(b.leaves, len(b.leaves)+len(leaves))
	}
	b.leaves = append(b.leaves, leaves...)
}

// parentsOf distributes nodes evenly over as few inner nodes as possible.
func parentsOf(nodes []node) []node {
	parents := make([]node, (len(nodes)+maxInner-1)/maxInner)
	for i := range parents {
		k := len(nodes) / (len(parents) - i)
		in := &inner{children: slices.Clone(nodes[:k]), pos: make([]uint64, k), keys: make([]string, k), counts: make([]int, k)}
		for j := range k {
			in.counts[j] = nodes[j].size()
			if j > 0 {
				in.pos[j], in.keys[j] = separatorOf(&nodes[j-1], &nodes[j])
			}
		}
		parents[i].in, nodes = in, nodes[k:]
	}
	return parents
}

// separatorOf returns the separator between two adjacent subtrees.
func separatorOf(left, right *node) (uint64, string) {
	for left.in != nil {
		left, right = &left.in.children[len(left.in.children)-1], &right.in.children[0]
	}
	last := int(left.n) - 1
	if pos := right.pos(0); pos != left.pos(last) { // spares two cache misses for the keys
		return pos, ""
	}
	return separator(left.pos(last), left.key(last), right.pos(0), right.key(0))
}
