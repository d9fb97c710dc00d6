package script

import (
	"cmp"
	"slices"
)

// index finds scripts by a hash. It never changes, so that sessions can use it without a lock. A
// new one shares all parts but one with the old one: adding a script copies some kilobytes, also
// where there are as many as the limits allow. nil is an empty index.
type index [1 << partBits][]slot

// partBits is how many of a key's highest bits choose its part.
const partBits = 7

func partOf(key uint64) uint64 { return key >> (64 - partBits) }

// slot is a script in an index. Slots are ordered by key and name, whichever came first.
type slot struct {
	key    uint64
	script *Script
}

func (a slot) compare(b slot) int {
	return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.script.Name, b.script.Name))
}

// find returns the slots with a key.
func (x *index) find(key uint64) []slot {
	if x == nil {
		return nil
	}
	part := x[partOf(key)]
	from, _ := slices.BinarySearchFunc(part, key, func(s slot, key uint64) int { return cmp.Compare(s.key, key) })
	to := from
	for to < len(part) && part[to].key == key {
		to++
	}
	return part[from:to]
}

// with returns an index that has one script more.
func (x *index) with(key uint64, s *Script) *index {
	var next index
	if x != nil {
		next = *x
	}
	part := next[partOf(key)]
	at, _ := slices.BinarySearchFunc(part, slot{key, s}, slot.compare)
	next[partOf(key)] = slices.Concat(part[:at], []slot{{key, s}}, part[at:])
	return &next
}

// without returns an index that lacks one of this one's scripts.
func (x *index) without(key uint64, s *Script) *index {
	next, part := *x, x[partOf(key)]
	at := slices.Index(part, slot{key, s})
	next[partOf(key)] = slices.Concat(part[:at], part[at+1:])
	return &next
}

// each calls fn for all scripts, in their order.
func (x *index) each(fn func(*Script)) {
	if x == nil {
		return
	}
	for _, part := range x {
		for _, s := range part {
			fn(s.script)
		}
	}
}
