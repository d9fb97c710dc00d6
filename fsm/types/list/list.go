// Package list implements the Redis list type. Elements are packed into pages, which are the leaves
// of a counted copy-on-write tree. Cloning takes constant time, and access to either end is fast.
// See DESIGN.md.
package list

import (
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// List is a Redis list. The zero value is an empty list. Indexes are zero-based and must be in
// range; Insert also accepts Len. Elements are copied on insertion. Returned slices alias the list
// and are valid until the next write.
type List struct {
	root   node
	n      int
	epoch  uint64        // nodes of this epoch may be changed in place
	bytes  int           // encoded size of the elements
	large  int32         // number of elements with a dedicated page
	logged int32         // bytes added to log since Track
	log    *dict.UndoLog // may be nil
	saved  int           // see ColdSize
}

// perLargeElement is the memory of a dedicated page beyond its element.
const perLargeElement = 72

// Len returns the number of elements.
func (l *List) Len() int { return l.n }

// Size estimates the list's memory in bytes. It depends only on the elements, so it is the same on
// every replica.
func (l *List) Size() int {
	const headerSize = 112
	return headerSize + l.bytes + l.bytes/8 + int(l.large)*perLargeElement
}

// Cost returns an upper bound on how much Size grows when an n-byte element is added.
func Cost(n int) int { return n + n/8 + 74 }

// TightCost is like Cost, but exceeds the growth by at most a few bytes.
func TightCost(n int) int {
	if n > maxPacked {
		return Cost(n)
	}
	return itemSize(n) + (itemSize(n)+7)/8
}

// Locate implements keyspace.Prefetchable. It returns both ends of a list that has one page.
func (l *List) Locate([][]byte, keyspace.Use) keyspace.Location {
	p := &l.root.page
	if l.root.in != nil || p.large {
		return keyspace.Location{}
	}
	const line = 64
	return keyspace.Location{Bytes: [2][]byte{p.buf[p.lo:min(p.lo+line, p.hi)], p.buf[max(p.lo, p.hi-line):p.hi]}}
}

// At returns element i.
func (l *List) At(i int) []byte {
	n, at := l.leaf(i, false)
	return n.view(true).at(at)
}

// PushFront adds an element at the front.
func (l *List) PushFront(v []byte) { l.Insert(0, v) }

// PushBack adds an element at the end.
func (l *List) PushBack(v []byte) { l.Insert(l.n, v) }

// Insert adds an element before index i.
func (l *List) Insert(i int, v []byte) {
	if l.logging() {
		l.logInsert(i)
	}
	if l.saved != 0 {
		l.prepare(i, i)
	}
	l.account(v)
	n, at := l.leaf(i, true)
	left := n.fits(v)
	if !left && at == int(n.n) && i < l.n { // try the start of the next leaf
		n, _ = l.leaf(i, false)
	}
	if !n.fits(v) {
		l.insertWithSplit(i, v)
		return
	}
	n, at = l.edit(i, left, 1)
	n.insert(at, v)
}

// account adds v to the list's size totals.
func (l *List) account(v []byte) {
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
	old := n.view(true).at(at)
	if l.logging() {
		l.logReplace(i, old)
		defer l.log.Resume(l.log.Pause())
	}
	more := itemSize(len(v)) - itemSize(len(old))
	if n.large || len(v) > maxPacked || n.used()+more > maxPage {
		l.Delete(i, i+1)
		l.Insert(i, v)
		return
	}
	n, at = l.edit(i, false, 0)
	n.replace(at, v)
	l.bytes += more
}

// Delete removes the elements in [from, to).
func (l *List) Delete(from, to int) {
	switch {
	case from >= to:
	case l.logging():
		l.deleteLogged(from, to)
	default:
		l.deleteRange(from, to)
	}
}

func (l *List) deleteRange(from, to int) {
	if to-from == l.n {
		*l = List{epoch: l.epoch, root: node{epoch: l.epoch}, log: l.log, logged: l.logged}
		return
	}
	if l.saved != 0 {
		l.prepare(from, to)
	}
	l.own(&l.root)
	l.deleteInSubtree(&l.root, from, to, l.n)
	l.n -= to - from
	l.collapseRoot()
	if l.saved != 0 && (from == 0 || from == l.n) {
		l.readAhead(from > 0)
	}
}

// Remove removes up to limit elements equal to v and returns their number. A negative limit removes
// all matches. If last is set, it searches from the tail.
func (l *List) Remove(v []byte, limit int, last bool) (removed int) {
	if limit < 0 {
		limit = l.n
	}
	if limit > 1 && l.logging() { // a single match is logged by Delete
		return l.removeLogged(v, limit, last)
	}
	s := search{element: v}
	if last {
		for i := l.n; i > 0 && removed < limit; {
			n, at := l.leaf(i-1, false)
			if n.cold == nil {
				i -= at + 1
				removed += l.removeIn(i, removal{v, 0, at + 1, limit - removed, true})
			} else if gone, ok := l.removeCold(n, i-at-1, &s, limit-removed); ok {
				i, removed = i-at-1, removed+gone
			}
		}
		return removed
	}
	for i := 0; i < l.n && removed < limit; {
		n, at := l.leaf(i, false)
		end, gone, ok := int(n.n), 0, true
		if n.cold == nil {
			gone = l.removeIn(i, removal{v, at, end, limit - removed, false})
		} else if gone, ok = l.removeCold(n, i-at, &s, limit-removed); !ok {
			continue
		}
		i += end - at - gone
		removed += gone
	}
	return removed
}

// Ascend calls fn for each element starting at index i, until fn returns false.
func (l *List) Ascend(i int, fn func(v []byte) bool) {
	if i < l.n {
		l.root.ascend(i, l.n, true, fn)
	}
}

// Descend is like Ascend but moves toward the head.
func (l *List) Descend(i int, fn func(v []byte) bool) {
	if i >= 0 {
		l.root.descend(i+1, l.n, true, fn)
	}
}

// clone returns a writable copy-on-write clone in constant time. l must not be modified afterwards.
func (l *List) clone() *List {
	c := *l
	c.epoch++
	c.log = nil
	return &c
}
