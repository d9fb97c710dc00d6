package dict

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A Checkpoint is read in strides. With the lock, the next pages of the table and of the old
// records are copied. Without it, the two copies are merged.
//
// These are the limits of a stride, in bytes. Between them it has a page for each write since the
// last one. So a writer that hardly ever lets go of the lock cannot leave the reader behind.
const (
	leastStride = 128 << 10
	mostStride  = 4 << 20
)

// place is where a record is in the order of a table.
type place struct {
	pos uint64
	key []byte
}

func (p place) compare(q place) int {
	if p.pos != q.pos {
		return cmp.Compare(p.pos, q.pos)
	}
	return bytes.Compare(p.key, q.key)
}

// stride is a part of a checkpoint: from a place on, up to and including end.
type stride[P any] struct {
	now, before excerpt[P]
	from, end   place
	first, last bool   // of the checkpoint; the last one has no end
	writes      uint64 // the table's count when the stride was copied
}

func (c *Checkpoint[P]) read(drain bool, fn func(pos uint64, r Record[P]) bool) {
	s := stride[P]{first: true}
	for c.fetch(&s, drain); s.merge(fn) && !s.last; c.fetch(&s, drain) {
		// The next place after the end is that of its key with a zero byte more.
		s.from, s.first = place{s.end.pos, append(append(s.from.key[:0], s.end.key...), 0)}, false
	}
}

// fetch copies the stride that begins at s.from, and decides where it ends.
func (c *Checkpoint[P]) fetch(s *stride[P], drain bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.table == nil || s.first && c.draining {
		panic("dict: a checkpoint is read after its end")
	}
	size := c.least
	if !s.first {
		size = max(size, int(min(c.table.writes-s.writes, mostStride/maxPage))*maxPage)
	}
	s.writes = c.table.writes
	s.last, s.end = true, place{pos: math.MaxUint64}
	if s.now.fill(c.table, s.from, math.MaxUint64, size) {
		s.last, s.end = false, s.now.end()
	}
	if s.before.fill(&c.before, s.from, s.end.pos, size) && (s.last || s.before.end().compare(s.end) < 0) {
		s.last, s.end = false, s.before.end()
	}
	if drain {
		c.draining = true
		c.forget(s.end.pos)
	}
}

// merge calls fn for the records of the stride as they were, and says whether fn wants more.
func (s *stride[P]) merge(fn func(pos uint64, r Record[P]) bool) bool {
	now, hasNow := s.now.next()
	old, hasOld := s.before.next()
	for hasNow || hasOld {
		order := -1 // of now against old
		if !hasNow {
			order = 1
		} else if hasOld {
			order = now.place().compare(old.place())
		}
		it := &now
		if order >= 0 {
			it = &old
		}
		if !s.last && it.pos >= s.end.pos && it.place().compare(s.end) > 0 {
			break
		}
		if order < 0 && !fn(now.pos, now.Record) ||
			order >= 0 && present(old.Record) && !fn(old.pos, Record[P]{old.Key, old.Data[1:], old.Ref}) {
			return false
		}
		if order <= 0 {
			now, hasNow = s.now.next()
		}
		if order >= 0 {
			old, hasOld = s.before.next()
		}
	}
	return true
}

// excerpt is a copy of neighbouring leaves, which is read once.
type excerpt[P any] struct {
	leaves  []node[P]
	leaf, i int // the next record
}

// placed is a record with its position.
type placed[P any] struct {
	pos uint64
	Record[P]
}

func (p *placed[P]) place() place { return place{p.pos, p.Key} }

// fill copies leaves of a table from a place on, until they have size bytes or a position above
// until. It says whether it stopped for one of these reasons, and not at the table's end.
func (e *excerpt[P]) fill(t *Table[P], from place, until uint64, size int) (more bool) {
	e.leaves, e.leaf, e.i = e.leaves[:0], 0, 0
	if t.size == 0 {
		return false
	}
	more = !t.root.eachLeaf(from, func(n *node[P]) bool {
		e.add(n)
		size -= max(len(n.page), maxPage)
		// The first leaf may have nothing from that place on.
		return n.pos(int(n.n)-1) <= until && (size > 0 || len(e.leaves) < 2)
	})
	e.i, _ = e.leaves[0].find(from.pos, from.key, everything)
	return more
}

// add copies a leaf, if possible into the memory of an earlier stride.
func (e *excerpt[P]) add(n *node[P]) {
	k := len(e.leaves)
	e.leaves = slices.Grow(e.leaves, 1)[:k+1]
	leaf := &e.leaves[k]
	if leaf.page == nil {
		leaf.page = make([]byte, 0, maxPage)
	}
	leaf.page, leaf.n = bigcopy.Append(leaf.page[:0], n.page), n.n
	switch {
	case n.refs == nil:
		leaf.refs = nil
	case leaf.refs == nil:
		leaf.refs = &refs[P]{of: slices.Clone(n.refs.of)}
	default:
		leaf.refs.of = append(leaf.refs.of[:0], n.refs.of...)
	}
}

// end returns the place of the last record. There must be one.
func (e *excerpt[P]) end() place {
	n := &e.leaves[len(e.leaves)-1]
	return place{n.pos(int(n.n) - 1), n.key(int(n.n) - 1)}
}

// next returns the next record.
func (e *excerpt[P]) next() (r placed[P], ok bool) {
	for ; e.leaf < len(e.leaves); e.leaf, e.i = e.leaf+1, 0 {
		if n := &e.leaves[e.leaf]; e.i < int(n.n) {
			r = placed[P]{n.pos(e.i), n.record(e.i)}
			n.setRef(e.i, nil) // a large value may be freed as soon as it has been read
			e.i++
			return r, true
		}
	}
	return r, false
}

// eachLeaf calls fn for the leaf where a place belongs and for those after it, until fn returns
// false.
func (n *node[P]) eachLeaf(from place, fn func(*node[P]) bool) bool {
	if n.in == nil {
		return fn(n)
	}
	s := everything
	for i := n.in.child(from.pos, from.key, &s); i < len(n.in.kids); i++ {
		if !n.in.kids[i].eachLeaf(from, fn) {
			return false
		}
	}
	return true
}
