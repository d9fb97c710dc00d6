package dict

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A Checkpoint is read in batches called strides. For each stride, the next pages of the live table
// and of the saved records are copied under the lock, then merged after the lock is released.
//
// A stride copies one page for each write made since the previous stride, within these byte limits,
// so the reader keeps up with a writer that rarely releases the lock.
const (
	minStrideBytes = 128 << 10
	maxStrideBytes = 4 << 20
)

// sortKey is a record's place in table order.
type sortKey struct {
	pos uint64
	key []byte
}

func (p sortKey) compare(q sortKey) int {
	if p.pos != q.pos {
		return cmp.Compare(p.pos, q.pos)
	}
	return bytes.Compare(p.key, q.key)
}

// stride is the inclusive range [from, end] of a checkpoint.
type stride struct {
	now, before leafCopy
	from, end   sortKey
	first, last bool   // first or last stride; the last has no end
	writes      uint64 // table.writes when the stride was copied
}

func (c *Checkpoint) read(drain bool, fn func(pos uint64, r Record) bool) (ok bool) {
	s := stride{first: true}
	for c.fetch(&s, drain) {
		if !s.merge(fn) || s.last {
			return true
		}
		// The successor of a key is the key plus a zero byte.
		s.from, s.first = sortKey{s.end.pos, append(append(s.from.key[:0], s.end.key...), 0)}, false
	}
	return false
}

// fetch copies the stride that starts at s.from and sets its end, unless the checkpoint was abandoned.
func (c *Checkpoint) fetch(s *stride, drain bool) (ok bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.abandoned {
		return false
	}
	if c.table == nil || s.first && c.draining {
		panic("dict: read of a released or drained checkpoint")
	}
	size := c.minStride
	if !s.first {
		size = max(size, int(min(c.table.writes-s.writes, maxStrideBytes/maxPage))*maxPage)
	}
	s.writes = c.table.writes
	s.last, s.end = true, sortKey{pos: math.MaxUint64}
	if s.now.fill(c.table, s.from, math.MaxUint64, size) {
		s.last, s.end = false, s.now.end()
	}
	if s.before.fill(&c.before, s.from, s.end.pos, size) && (s.last || s.before.end().compare(s.end) < 0) {
		s.last, s.end = false, s.before.end()
	}
	if drain {
		c.draining = true
		c.discardBelow(s.end.pos)
	}
	return true
}

// merge calls fn for the stride's records as of the checkpoint and reports whether to continue.
func (s *stride) merge(fn func(pos uint64, r Record) bool) bool {
	now, hasNow := s.now.next()
	old, hasOld := s.before.next()
	for hasNow || hasOld {
		order := -1 // result of comparing the live record with the saved one
		if !hasNow {
			order = 1
		} else if hasOld {
			order = now.sortKey().compare(old.sortKey())
		}
		it := &now
		if order >= 0 {
			it = &old
		}
		if !s.last && it.pos >= s.end.pos && it.sortKey().compare(s.end) > 0 {
			break
		}
		if order < 0 && !fn(now.pos, now.Record) ||
			order >= 0 && present(old.Record) && !fn(old.pos, Record{old.Key, old.Data[1:], old.Ref}) {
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

// leafCopy is a copy of consecutive leaves, for a single pass.
type leafCopy struct {
	leaves  []node
	leaf, i int // next record
}

type posRecord struct {
	pos uint64
	Record
}

func (p *posRecord) sortKey() sortKey { return sortKey{p.pos, p.Key} }

// fill copies leaves, starting with the leaf that covers from. It stops once it has copied size
// bytes or passed the position until, and returns false if it reached the end of the table first.
func (e *leafCopy) fill(t *Table, from sortKey, until uint64, size int) (more bool) {
	e.leaves, e.leaf, e.i = e.leaves[:0], 0, 0
	if t.size == 0 {
		return false
	}
	more = !t.root.eachLeaf(from, func(n *node) bool {
		e.add(n)
		size -= max(len(n.page), maxPage)
		// Copy at least two leaves, since all records in the first may precede the starting key.
		return n.pos(int(n.n)-1) <= until && (size > 0 || len(e.leaves) < 2)
	})
	e.i, _ = e.leaves[0].find(from.pos, from.key, fullSpan)
	return more
}

// add copies a leaf, reusing the buffers of an earlier stride if possible.
func (e *leafCopy) add(n *node) {
	k := len(e.leaves)
	e.leaves = slices.Grow(e.leaves, 1)[:k+1]
	leaf := &e.leaves[k]
	if leaf.page == nil {
		leaf.page = make([]byte, 0, maxPage)
	}
	leaf.page, leaf.n, leaf.low, leaf.dense = bigcopy.Append(leaf.page[:0], n.page), n.n, n.low, n.dense
	switch {
	case n.refs == nil:
		leaf.refs = nil
	case leaf.refs == nil:
		leaf.refs = &refs{ptrs: slices.Clone(n.refs.ptrs)}
	default:
		leaf.refs.ptrs = append(leaf.refs.ptrs[:0], n.refs.ptrs...)
	}
}

// end returns the sort key of the last record, which must exist.
func (e *leafCopy) end() sortKey {
	n := &e.leaves[len(e.leaves)-1]
	return sortKey{n.pos(int(n.n) - 1), n.key(int(n.n) - 1)}
}

func (e *leafCopy) next() (r posRecord, ok bool) {
	for ; e.leaf < len(e.leaves); e.leaf, e.i = e.leaf+1, 0 {
		if n := &e.leaves[e.leaf]; e.i < int(n.n) {
			r = posRecord{n.pos(e.i), n.record(e.i)}
			n.setRef(e.i, nil) // let a large value be collected once it has been read
			e.i++
			return r, true
		}
	}
	return r, false
}

// eachLeaf calls fn for each leaf in order, starting with the leaf that covers the given key, until
// fn returns false.
func (n *node) eachLeaf(from sortKey, fn func(*node) bool) bool {
	if n.in == nil {
		return fn(n)
	}
	s := fullSpan
	for i := n.in.child(from.pos, from.key, &s); i < len(n.in.children); i++ {
		if !n.in.children[i].eachLeaf(from, fn) {
			return false
		}
	}
	return true
}
