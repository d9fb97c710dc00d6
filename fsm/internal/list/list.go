// Package list is the value of a Redis list: elements by their index. They are packed
// into pages, the leaves of a tree that counts elements and copies a node before it
// changes it. So a list of any length is cloned in constant time, and both ends are quick
// to reach. DESIGN.md says why. It knows no keys, no commands and no replies.
package list

import "github.com/raftkv/raftkv/fsm/internal/dict"

// List is the value of a Redis list. The zero List is empty and ready for use. The slices
// that its methods return point into it and are valid until the next change. Indexes
// count from 0 and must be in range; Insert also takes the end. Elements are copied into
// the list.
type List struct {
	root  node
	n     int
	epoch uint64    // nodes of this epoch may be changed in place
	bytes int       // what the elements take
	large int       // elements that have a page of their own
	log   *dict.Log // where changes are noted, or nil
}

// Len is the number of elements.
func (l *List) Len() int { return l.n }

// Size estimates the list's memory in bytes. It follows from the elements alone, so it is
// the same on every replica.
func (l *List) Size() int {
	const self, ofLarge = 112, 72
	return self + l.bytes + l.bytes/8 + l.large*ofLarge
}

// Cost is how much an element of n bytes can add to Size.
func Cost(n int) int { return n + n/8 + 74 }

// Ends returns the memory at both ends of a short list, so that it can be loaded into the
// processor's cache ahead.
func (l *List) Ends() (front, back []byte) {
	p := &l.root.page
	if l.root.in != nil || p.large {
		return nil, nil
	}
	const line = 64
	return p.buf[p.lo:min(p.lo+line, p.hi)], p.buf[max(p.lo, p.hi-line):p.hi]
}

// At returns element i.
func (l *List) At(i int) []byte {
	n, at := l.leaf(i, false)
	return n.at(at)
}

// PushFront adds an element at the front.
func (l *List) PushFront(v []byte) { l.Insert(0, v) }

// PushBack adds an element at the end.
func (l *List) PushBack(v []byte) { l.Insert(l.n, v) }

// Insert adds an element before element i, or at the end.
func (l *List) Insert(i int, v []byte) {
	if l.log.On() {
		l.noteInsert(i)
	}
	l.remember(v)
	n, at := l.leaf(i, true)
	left := n.fits(v)
	if !left && at == int(n.n) && i < l.n { // it can also be the first element of the next leaf
		n, _ = l.leaf(i, false)
	}
	if !n.fits(v) {
		l.place(i, v)
		return
	}
	n, at = l.edit(i, left, 1)
	n.insert(at, v)
}

// remember counts what an element takes.
func (l *List) remember(v []byte) {
	if len(v) > maxPacked {
		l.large++
		l.bytes += len(v)
	} else {
		l.bytes += itemSize(len(v))
	}
}

// Set replaces element i.
func (l *List) Set(i int, v []byte) {
	n, at := l.leaf(i, false)
	old := n.at(at)
	more := itemSize(len(v)) - itemSize(len(old))
	if n.large || len(v) > maxPacked || n.used()+more > maxPage {
		l.Delete(i, i+1)
		l.Insert(i, v)
		return
	}
	if l.log.On() {
		l.noteOld(i, old)
	}
	n, at = l.edit(i, false, 0)
	n.replace(at, v)
	l.bytes += more
}

// Delete removes the elements from index from up to but not including to.
func (l *List) Delete(from, to int) {
	switch {
	case from >= to:
		return
	case l.log.On():
		l.noteDelete(from, to)
	}
	if to-from == l.n {
		*l = List{epoch: l.epoch, root: node{epoch: l.epoch}, log: l.log}
		return
	}
	l.own(&l.root)
	l.cutBelow(&l.root, from, to, l.n)
	l.n -= to - from
	l.lower()
}

// Remove removes elements equal to v and returns how many. It removes at most most of
// them, or all if most is negative: the first ones, or if last is set the last ones.
func (l *List) Remove(v []byte, most int, last bool) (removed int) {
	if most < 0 {
		most = l.n
	}
	if last {
		for i := l.n; i > 0 && removed < most; {
			_, at := l.leaf(i-1, false)
			i -= at + 1
			removed += l.removeIn(i, removal{v, 0, at + 1, most - removed, true})
		}
		return removed
	}
	for i := 0; i < l.n && removed < most; {
		n, at := l.leaf(i, false)
		end := int(n.n)
		gone := l.removeIn(i, removal{v, at, end, most - removed, false})
		i += end - at - gone
		removed += gone
	}
	return removed
}

// Ascend calls fn for the elements from index i on, in order, until fn returns false.
func (l *List) Ascend(i int, fn func(v []byte) bool) {
	if i < l.n {
		l.root.ascend(i, l.n, fn)
	}
}

// Descend calls fn for element i and those before it, the last one first, until fn
// returns false.
func (l *List) Descend(i int, fn func(v []byte) bool) {
	if i >= 0 {
		l.root.descend(i+1, l.n, fn)
	}
}

// Clone returns an equal list that may be changed without affecting the receiver. The
// receiver must not be changed any more. It takes constant time: the clone copies each
// page before it first changes it.
func (l *List) Clone() *List {
	c := *l
	c.epoch++
	c.log = nil
	return &c
}
