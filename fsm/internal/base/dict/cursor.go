package dict

import (
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Cursor is a writer's position in a table: the slot where a record is or would be inserted. After
// Seek, reads and writes need no further search. The zero value is ready to use. A Cursor is large
// and should be reused.
type Cursor struct {
	t      *Table
	pos    uint64
	writes uint64 // t.writes at the time of the seek
	found  bool
	// posUnused is set if no record has this position, so any key with the position belongs here.
	posUnused bool

	steps [maxDepth]step
	depth int // length of steps
	leaf  *node
	i     int  // index of the record or insertion point in leaf
	pages pool // free pages, shared across tables

	copied int64 // see Copied
	// OnCopy, if set, is called before a shared page is copied. It must not use the table.
	OnCopy func()
	// OnShrink, if set, is called when a deletion has replaced a page. It must not use the table.
	OnShrink func()
}

// step is an inner node on the path from the root, and the index of the child taken.
type step struct {
	n *node
	i int
}

// Seek moves the cursor to (pos, key) and reports whether the record exists. It is free if the
// cursor is already there. p is an optional prefetched probe for the same record.
func (c *Cursor) Seek(t *Table, pos uint64, key []byte, p *Probe) (ok bool) {
	if c.t == t && c.writes == t.writes && c.pos == pos && c.covers(key) {
		return c.found
	}
	c.t = t
	i, found, valid := p.search(t, pos, key)
	if !valid {
		c.seek(pos, key)
		return c.found
	}
	n := &t.root
	for d, child := range p.path[:p.depth] {
		c.steps[d] = step{n, int(child)}
		n = &n.in.children[child]
	}
	c.leaf, c.depth, c.pos, c.writes = n, int(p.depth), pos, t.writes
	c.i, c.found = i, found
	c.posUnused = !found && c.betweenPositions(p.span)
	return found
}

// Forget invalidates the cursor, so that its path no longer keeps a table in memory.
func (c *Cursor) Forget() { c.t, c.leaf, c.steps, c.depth = nil, nil, [maxDepth]step{}, 0 }

// Pos returns the position passed to Seek.
func (c *Cursor) Pos() uint64 { return c.pos }

// Record returns the record at the cursor, which must exist.
func (c *Cursor) Record() Record { return c.leaf.record(c.i) }

// Data returns the data and pointer of the record at the cursor.
func (c *Cursor) Data() ([]byte, *Object) {
	n := c.leaf
	b := n.raw(c.i)
	head, k, d := lengths(b)
	if n.refs != nil {
		return b[head+k : head+k+d], n.refs.ptrs[c.i]
	}
	return b[head+k : head+k+d], nil
}

// covers reports whether the cursor already points at key's record or insertion point, given that
// key's position is c.pos.
func (c *Cursor) covers(key []byte) bool {
	if c.found {
		return bigcopy.Equal(c.leaf.key(c.i), key)
	}
	return c.posUnused
}

func (c *Cursor) seek(pos uint64, key []byte) {
	n, s, d := &c.t.root, fullSpan, 0
	for n.in != nil {
		i := n.in.child(pos, key, &s)
		c.steps[d] = step{n, i}
		d++
		n = &n.in.children[i]
	}
	c.leaf, c.depth = n, d
	c.pos, c.writes = pos, c.t.writes
	c.i, c.found = n.find(pos, key, s)
	c.posUnused = !c.found && c.betweenPositions(s)
}

// betweenPositions reports whether no record has the cursor's position. s is the span of its leaf.
func (c *Cursor) betweenPositions(s span) bool {
	n := c.leaf
	return s.surrounds(c.pos) && (c.i == 0 || n.pos(c.i-1) != c.pos) && (c.i == int(n.n) || n.pos(c.i) != c.pos)
}

// Put inserts or replaces the record at the cursor. Its data is head followed by data. key must be
// the key passed to Seek, and data must not alias the table.
func (c *Cursor) Put(key, head, data []byte, ref *Object) {
	if c.t.needsOldRecords() {
		c.beforeWrite(key, 0, false)
	}
	c.put(key, head, data, ref)
}

// PutHead is Put for an existing record whose data already ends with tail, which an undo log then need
// not save.
func (c *Cursor) PutHead(key, head, tail []byte, ref *Object) {
	if c.t.needsOldRecords() {
		c.beforeWrite(key, len(tail), false)
	}
	c.put(key, head, tail, ref)
}

// Substitute replaces the record at the cursor by another form of the same contents, so checkpoints do not preserve
// the old one. No undo log may be active. A page that becomes sparse is merged, which invalidates the cursor.
func (c *Cursor) Substitute(key, data []byte, ref *Object) {
	c.put(key, nil, data, ref)
	c.t.writes++
	c.shrink()
}

func (c *Cursor) put(key, head, data []byte, ref *Object) {
	c.own()
	c.t.writes++
	if !c.found {
		c.insert(key, head, data, ref)
		return
	}
	c.writes = c.t.writes
	n := c.leaf
	if n.overwrite(c.i, head, data) {
		n.setRef(c.i, ref)
		return
	}
	switch delta := recordSize(len(key), len(head)+len(data)) - n.sizeOf(c.i); {
	case n.n == 1 || n.used()+delta <= fullPage:
		n.reserve(delta, (n.used()+delta)/8, &c.pages)
		n.writeAt(n.shift(c.i, delta), key, head, data)
		n.setRef(c.i, ref)
		n.trim(&c.pages)
	default: // the page must split
		n.remove(c.i)
		c.adjustCounts(-1)
		c.found = false
		c.insert(key, head, data, ref)
	}
}

// Append appends tail to the data of the record at the cursor and overwrites the start of the data
// with head. The rest is copied only if the page is full. The record must exist and be at least as
// long as head. No argument may alias the table.
func (c *Cursor) Append(key, head, tail []byte) {
	if c.t.needsOldRecords() {
		c.beforeWrite(key, 0, false)
	}
	c.own()
	n := c.leaf
	old, ref := c.Data()
	delta := recordSize(len(key), len(old)+len(tail)) - recordSize(len(key), len(old))
	if n.n > 1 && n.used()+delta > fullPage { // the page must split
		c.put(key, head, slices.Concat(old[len(head):], tail), ref)
		return
	}
	c.t.writes++
	c.writes = c.t.writes
	n.reserve(delta, (n.used()+delta)/8, &c.pages)
	n.extend(c.i, delta, head, tail)
}

// Patch overwrites the data of the record at the cursor in place: head at offset 0 and part at
// offset at. The record must exist and be long enough. No argument may alias the table.
func (c *Cursor) Patch(head []byte, at int, part []byte) {
	if c.t.needsOldRecords() {
		c.beforeWrite(c.leaf.key(c.i), 0, false)
	}
	c.own()
	c.t.writes++
	c.writes = c.t.writes
	data, _ := c.Data()
	copy(data, head)
	copy(data[at:], part)
}

// SeekEnd moves the cursor past the last record and reports whether (pos, key) belongs there. If
// not, the cursor must be repositioned before use. SeekEnd and Put are the fast path for loading
// sorted records.
func (c *Cursor) SeekEnd(t *Table, pos uint64, key []byte) bool {
	if c.t != t || c.writes != t.writes || c.i != int(c.leaf.n)-1 || !c.rightmost() {
		c.t = t
		c.seekLast()
	}
	if n := c.leaf; c.i >= 0 {
		if last := n.pos(c.i); pos < last || pos == last && bigcopy.Compare(key, n.key(c.i)) <= 0 {
			return false
		}
	}
	c.pos, c.found, c.posUnused, c.i = pos, false, false, c.i+1
	return true
}

// seekLast moves the cursor to the last record, or to the start of an empty table.
func (c *Cursor) seekLast() {
	n, d := &c.t.root, 0
	for n.in != nil {
		i := len(n.in.children) - 1
		c.steps[d] = step{n, i}
		d++
		n = &n.in.children[i]
	}
	c.leaf, c.depth, c.i = n, d, int(n.n)-1
	c.found, c.posUnused, c.writes = false, false, c.t.writes
	if c.i >= 0 {
		c.pos, c.found = n.pos(c.i), true
	}
}

// needsOldRecords reports whether a checkpoint or undo log needs old records.
func (t *Table) needsOldRecords() bool { return t.checkpoints != nil || t.log.Active() }

// beforeWrite saves the record at the cursor in the undo log and the checkpoints. See logRecord for kept.
func (c *Cursor) beforeWrite(key []byte, kept int, deleting bool) {
	if c.t.log.Active() {
		c.logRecord(key, kept, deleting)
	}
	c.preserve(key, deleting)
}

// own makes the cursor's path writable by copying the nodes that a snapshot may share.
func (c *Cursor) own() {
	t := c.t
	if t.frozen {
		panic("dict: write to a snapshot")
	}
	if c.leaf.epoch == t.epochs.now && !c.leaf.dense { // a node's epoch is at least that of its children
		return
	}
	if !t.epochs.Owns(c.leaf.epoch) {
		if c.copied += int64(len(c.leaf.page)); c.OnCopy != nil {
			c.OnCopy()
		}
	}
	t.moves++
	n := &t.root
	for d := range c.steps[:c.depth] {
		s := &c.steps[d]
		s.n = n
		n.own(&t.epochs)
		n = &n.in.children[s.i]
	}
	n.own(&t.epochs)
	c.leaf = n
}

// adjustCounts adds delta to the record counts along the cursor's path.
func (c *Cursor) adjustCounts(delta int) {
	c.t.size += delta
	for _, s := range c.steps[:c.depth] {
		s.n.in.counts[s.i] += delta
	}
}

// insert adds a record at the cursor. The cursor's path must have been made writable by own.
func (c *Cursor) insert(key, head, data []byte, ref *Object) {
	size := recordSize(len(key), len(head)+len(data))
	for {
		n := c.leaf
		total, last := n.used()+slotSize+size, c.i == int(n.n)
		atEnd := last && c.rightmost() // probably an ascending load
		if n.n == 0 || total <= fullPage || atEnd && total <= maxPage {
			spare := total / 8
			if atEnd {
				spare = total
			}
			n.reserve(slotSize+size, c.limitSpare(spare, total), &c.pages)
			n.insert(c.i, c.pos, n.write(key, head, data), ref)
			c.adjustCounts(1)
			c.found, c.posUnused, c.writes = true, false, c.t.writes
			return
		}
		big := size > maxPage/4 // an even split would soon split again
		switch {
		case n.n == 1, atEnd, c.i == 0 && c.leftmost(), big && (last || c.i == 0):
			c.insertInNewLeaf(key, head, data, ref)
			return
		case big:
			c.split(c.i)
		default:
			c.split(n.middle())
		}
		c.seek(c.pos, key)
	}
}

// limitSpare returns the spare bytes for a page that needs the given size. A table of a few large records gets none,
// because most such tables never grow: a hash with a vector or a text is one.
func (c *Cursor) limitSpare(spare, size int) int {
	const fewRecords, largePage = 16, 256
	if c.t.size <= fewRecords && size >= largePage {
		return 0
	}
	return spare
}

// split splits the cursor's leaf before record i.
func (c *Cursor) split(i int) { c.addRight(c.leaf.split(i, &c.pages)) }

// addRight adds the leaf that was split off the cursor's leaf.
func (c *Cursor) addRight(right node) {
	left := c.leaf
	last := int(left.n) - 1
	pos, sep := separator(left.pos(last), left.key(last), right.pos(0), right.key(0))
	c.addSibling(right, pos, sep)
}

// insertInNewLeaf puts the record in a new leaf next to the cursor's full leaf, so that ascending and
// descending inserts produce full leaves.
func (c *Cursor) insertInNewLeaf(key, head, data []byte, ref *Object) {
	n := c.leaf
	fresh := node{epoch: c.t.epochs.now}
	size := recordSize(len(key), len(head)+len(data))
	spare := size / 8
	if c.depth > 1 && c.i > 0 && size <= maxPage/8 && c.rightmost() { // a long ascending load will fill the page
		spare = maxPage
	}
	fresh.reserve(slotSize+size, c.limitSpare(spare, size), &c.pages)
	fresh.insert(0, c.pos, fresh.write(key, head, data), ref)
	c.t.size++
	var pos uint64
	var sep string
	if c.i > 0 {
		pos, sep = separator(n.pos(int(n.n)-1), n.key(int(n.n)-1), c.pos, key)
	} else {
		pos, sep = separator(c.pos, key, n.pos(0), n.key(0))
		*n, fresh = fresh, *n
	}
	for _, s := range c.steps[:max(c.depth-1, 0)] { // addSibling recounts the last step
		s.n.in.counts[s.i]++
	}
	c.addSibling(fresh, pos, sep)
	c.t.writes++ // invalidate the cursor
}

func (c *Cursor) rightmost() bool { return c.outermost(c.depth, true) }

func (c *Cursor) leftmost() bool { return c.outermost(c.depth, false) }

// outermost reports whether the path's node at depth is the last (or first) of its level.
func (c *Cursor) outermost(depth int, last bool) bool {
	for _, s := range c.steps[:depth] {
		if last && s.i != len(s.n.in.children)-1 || !last && s.i != 0 {
			return false
		}
	}
	return true
}

// separator returns the separator between two adjacent leaves. If they share a position, it
// includes the shortest prefix of key that sorts above last. The prefix is copied so that it does
// not pin a page.
func separator(lastPos uint64, last []byte, pos uint64, key []byte) (uint64, string) {
	if lastPos != pos {
		return pos, ""
	}
	n := 0
	for n < len(last) && last[n] == key[n] {
		n++
	}
	return pos, bigcopy.String(key[:n+1])
}

// addSibling inserts a node to the right of the cursor's leaf, splitting full ancestors.
func (c *Cursor) addSibling(right node, pos uint64, sep string) {
	t := c.t
	t.moves++
	for d := c.depth - 1; d >= 0; d-- {
		n, i := c.steps[d].n.in, c.steps[d].i
		n.counts[i] = n.children[i].size()
		n.insertChild(i+1, pos, sep, right)
		if len(n.children) <= maxInner {
			return
		}
		at := len(n.children) / 2
		if i+2 == len(n.children) && c.outermost(d, true) {
			at = len(n.children) - minInner // keep nodes full under ascending inserts
		}
		pos, sep = n.pos[at], n.keys[at]
		right = node{epoch: t.epochs.now, in: n.cutTail(at)}
		*n = *n.clone() // its arrays would stay half empty
	}
	left := t.root
	t.root = node{epoch: t.epochs.now, in: &inner{
		children: []node{left, right}, pos: []uint64{0, pos}, keys: []string{"", sep},
		counts: []int{left.size(), right.size()},
	}}
}
