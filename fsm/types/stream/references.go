package stream

import (
	"bytes"
	"container/heap"
	"slices"
)

// References finds the groups in which entries are pending. It merges the groups' pending tables,
// so a pass costs time in the sum of groups and entries, not in their product. While it is in use,
// no group may be created or destroyed, and no entry may become pending.
type References struct {
	// Seeks counts the searches in pending tables so far.
	Seeks int
	// Missed lists the groups that were searched for an ID in vain. A group may repeat.
	Missed []GroupIndex

	s       *Stream
	next    referenceHeap
	minLast ID // lowest last delivered ID of any group

	// If index is set, next lacks the groups whose first pending ID is at or after from, and those in the holder index.
	index *groupIndex
	from  ID
}

// GroupIndex is a group's rank in the order of names.
type GroupIndex int

// reference is the next pending entry of a group.
type reference struct {
	id    ID
	group GroupIndex
}

type referenceHeap []reference

func (h referenceHeap) Len() int           { return len(h) }
func (h referenceHeap) Less(i, j int) bool { return h[i].less(h[j]) }
func (h referenceHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *referenceHeap) Push(x any)        { *h = append(*h, x.(reference)) }

func (h *referenceHeap) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}

func (a reference) less(b reference) bool {
	return a.id.Less(b.id) || a.id == b.id && a.group < b.group
}

// References starts a pass over the stream's IDs.
func (s *Stream) References() *References {
	r := &References{s: s, minLast: MaxID}
	s.EachGroup(func(_ []byte, g *Group) {
		if g.Pending() > 0 {
			r.next = append(r.next, reference{g.Edge(false), GroupIndex(r.Seeks)})
		}
		if r.Seeks++; g.last.Less(r.minLast) {
			r.minLast = g.last
		}
	})
	heap.Init(&r.next)
	return r
}

// IndexedReferences is like References, but visits only the groups whose range of pending IDs includes an ID
// of the pass. It visits a group in the holder index only for the IDs that it holds. The stream must have a group.
func (s *Stream) IndexedReferences() *References {
	x := s.indexGroups()
	return &References{s: s, minLast: x.root.minDelivered, index: x}
}

// Unread reports whether some group has yet to read id.
func (r *References) Unread(id ID) bool { return r.minLast.Less(id) }

// AppendHolders appends the groups in which id is pending, in order. IDs must increase from call to call.
func (r *References) AppendHolders(dst []GroupIndex, id ID) []GroupIndex {
	start := len(dst)
	if r.index != nil {
		r.index.root.eachSpanning(r.from, id, func(n *indexedGroup) bool {
			r.Seeks++
			heap.Push(&r.next, reference{n.first, r.s.groupRank(n.name)})
			return true
		})
		r.s.eachHolder(id, func(name []byte) bool {
			r.Seeks++
			dst = append(dst, r.s.groupRank(name))
			return true
		})
		r.from, _ = id.Next()
	}
	for len(r.next) > 0 && !id.Less(r.next[0].id) {
		top, from, more := &r.next[0], id, true
		held := top.id == id
		if held {
			dst = append(dst, top.group)
			from, more = id.Next()
		}
		r.Seeks++
		_, g, _ := r.s.groups.At(int(top.group))
		pending := groupOf(g).pending
		if pos, p, ok := pending.At(rank(pending, from)); ok && more {
			if top.id = idAt(pos, p.Key); !held && top.id != id {
				r.miss(top.group)
			}
			heap.Fix(&r.next, 0)
		} else {
			heap.Pop(&r.next)
		}
	}
	slices.Sort(dst[start:])
	return dst
}

// IsHeld reports whether id is pending in a group other than the given one. It stops at the first such group. r must
// be from IndexedReferences, and no group may have been edited since.
func (r *References) IsHeld(id ID, except *Group) bool {
	lacks := func(name []byte) bool {
		r.Seeks++
		g, _ := r.s.Group(name)
		if g == except {
			return true
		}
		held := g.holds(id)
		if !held {
			r.miss(r.s.groupRank(name))
		}
		return !held
	}
	return !r.s.eachHolder(id, lacks) || !r.index.root.eachSpanning(ID{}, id, func(n *indexedGroup) bool { return lacks(n.name) })
}

// maxMissed caps References.Missed.
const maxMissed = 1 << 16

func (r *References) miss(group GroupIndex) {
	if len(r.Missed) < maxMissed {
		r.Missed = append(r.Missed, group)
	}
}

func (s *Stream) groupRank(name []byte) GroupIndex {
	rank, _ := s.groups.Rank(namePosition(name), name)
	return GroupIndex(rank)
}

// GroupName returns a copy of a group's name.
func (s *Stream) GroupName(i GroupIndex) []byte {
	_, r, _ := s.groups.At(int(i))
	return bytes.Clone(r.Key)
}
