package dict

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxInner is the maximum fanout of an inner node. A Probe stores a child's index in a byte.
	maxInner = 256
	// An inner node with fewer than minInner children is rebalanced with a sibling.
	minInner = maxInner / 4
	// maxDepth is enough for more than 2^63 records, because every inner node except the
	// root has at least minInner children.
	maxDepth = 12
	// window is the number of slots that a search examines around its initial guess.
	window = 8
)

// inner is an inner node. Its four slices have equal length. Records under children[i] are at or above
// separator (pos[i], keys[i]) and below separator i+1.
type inner struct {
	children []node
	// pos and keys are the separators; index 0 is unused. A key is empty unless the records on both
	// sides share a position.
	pos    []uint64
	keys   []string
	counts []int // records under each child
}

// size returns the number of records in the subtree.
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

// own makes n's page or inner node writable. n itself must already be writable: either the root or
// a child of an owned node.
func (n *node) own(epochs *Epochs) {
	owned := epochs.Owns(n.epoch)
	n.epoch = epochs.now // a node's epoch must not be older than its children's
	if n.dense {
		n.expand()
		return
	}
	if owned {
		return
	}
	if n.in != nil {
		n.in = n.in.clone()
		return
	}
	n.page = bigcopy.Clone(n.page)
	if n.refs != nil {
		n.refs = &refs{ptrs: slices.Clone(n.refs.ptrs)}
	}
}

func (n *inner) clone() *inner {
	return &inner{children: slices.Clone(n.children), pos: slices.Clone(n.pos), keys: slices.Clone(n.keys), counts: slices.Clone(n.counts)}
}

// span is the inclusive range of positions that a node can hold, derived from the separators on its
// path.
type span struct{ lo, hi uint64 }

var fullSpan = span{0, ^uint64(0)}

// surrounds reports whether only this node can hold x. A neighbor can hold it too if a separator
// equals it.
func (s span) surrounds(x uint64) bool { return s.lo < x && x < s.hi }

// guess returns the start of the window among n slots that should contain x, assuming uniformly
// distributed positions. n must be in [window, 2^20).
func (s span) guess(x uint64, n int) int {
	// Twelve bits are precise enough, and a 32-bit division is twice as fast as a 64-bit one.
	shift := uint(max(bits.Len64(s.hi-s.lo), 12) - 12)
	g := int(uint32((x-s.lo)>>(shift&63))*uint32(n)/(uint32((s.hi-s.lo)>>(shift&63))|1)) - window/2
	return max(0, min(g, n-window))
}

// below returns 1 if a < x and 0 otherwise, without branching.
func below(a, x uint64) int {
	_, borrow := bits.Sub64(a, x, 0)
	return int(borrow)
}

// firstSlot returns the index of the first slot whose position is at least x. It scans a window
// around an interpolated guess without branching, so the CPU fetches the window's cache lines in
// parallel. A binary search would incur the misses one after another.
func (n *node) firstSlot(x uint64, s span) int {
	lo, hi := 0, int(n.n)
	if hi > window && !n.dense {
		at := s.guess(x, hi)
		near := (*[window * slotSize]byte)(n.page[at*slotSize:])
		is := func(i int) int { return below(binary.LittleEndian.Uint64(near[i*slotSize:i*slotSize+8]), x) }
		count := is(0) + is(1) + is(2) + is(3) + is(4) + is(5) + is(6) + is(7)
		switch i := at + count; count {
		case 0:
			hi = i
		case window:
			lo = i
		default:
			return i
		}
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if n.pos(mid) < x {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// firstAt returns the index (at least 1) of the first separator whose position is at least x. The
// search is branchless: inner nodes are usually cached, so mispredictions would dominate.
func (n *inner) firstAt(x uint64) int {
	p := n.pos
	base, left := 1, len(p)-1
	for left > 0 {
		half := (left + 1) >> 1
		base += half & -below(p[base+half-1], x)
		left -= half
	}
	return base
}

// firstNear is like firstAt, but first tries a window around an interpolated guess, which takes two
// cache lines instead of six. It does not guess at the right edge of the table, where the span says
// nothing about the positions in use.
func (n *inner) firstNear(x uint64, s span) int {
	if len(n.pos) > 2*window && s.hi != fullSpan.hi {
		at := max(s.guess(x, len(n.pos)), 1)
		p := (*[window]uint64)(n.pos[at:])
		count := below(p[0], x) + below(p[1], x) + below(p[2], x) + below(p[3], x) +
			below(p[4], x) + below(p[5], x) + below(p[6], x) + below(p[7], x)
		if 0 < count && count < window {
			return at + count
		}
	}
	return n.firstAt(x)
}

// child returns the index of the child that covers (pos, key) and narrows s to its span.
func (n *inner) child(pos uint64, key []byte, s *span) int {
	i := n.firstNear(pos, *s)
	if i < len(n.pos) && n.pos[i] == pos {
		i = n.afterKey(i, key)
	}
	if i < len(n.pos) {
		s.hi = n.pos[i]
	}
	if i > 1 {
		s.lo = n.pos[i-1]
	}
	return i - 1
}

// afterKey returns the index of the first separator above (pos[i], key). i must be the
// first separator with its position.
func (n *inner) afterKey(i int, key []byte) int {
	lo, hi := i, len(n.pos)
	if n.pos[hi-1] != n.pos[i] {
		hi = n.firstAt(n.pos[i] + 1)
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if n.keys[mid] <= string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// append moves the children of right into n. right must not be used afterwards.
func (n *inner) append(right *inner) {
	n.children = append(n.children, right.children...)
	n.pos = append(n.pos, right.pos...)
	n.keys = append(n.keys, right.keys...)
	n.counts = append(n.counts, right.counts...)
}

// insertChild inserts a child and its separator at index i.
func (n *inner) insertChild(i int, pos uint64, key string, kid node) {
	n.pos = insertAt(n.pos, i, pos)
	n.keys = insertAt(n.keys, i, key)
	n.children = insertAt(n.children, i, kid)
	n.counts = insertAt(n.counts, i, kid.size())
}

// drop removes child i, which must be empty or already merged.
func (n *inner) drop(i int) {
	n.children = slices.Delete(n.children, i, i+1)
	n.pos = slices.Delete(n.pos, i, i+1)
	n.keys = slices.Delete(n.keys, i, i+1)
	n.counts = slices.Delete(n.counts, i, i+1)
	n.keys[0] = "" // the first separator is unused
}

// cutTail removes children[at:] and returns them as a new node.
func (n *inner) cutTail(at int) *inner {
	tail := &inner{
		children: cutTail(&n.children, at), pos: cutTail(&n.pos, at),
		keys: cutTail(&n.keys, at), counts: cutTail(&n.counts, at),
	}
	tail.keys[0] = ""
	return tail
}

// insertAt is like slices.Insert but grows by 25%, since doubling would leave nodes half empty.
func insertAt[T any](s []T, i int, v T) []T {
	if len(s) == cap(s) {
		grown := slices.Grow([]T(nil), len(s)+len(s)/4+2)
		s = append(grown, s...)
	}
	s = s[:len(s)+1]
	copy(s[i+1:], s[i:])
	s[i] = v
	return s
}

// cutTail moves (*s)[at:] to a new slice and clears the vacated elements for the garbage collector.
func cutTail[T any](s *[]T, at int) []T {
	tail := slices.Clone((*s)[at:])
	clear((*s)[at:])
	*s = (*s)[:at]
	return tail
}
