package script

import (
	"cmp"
	"slices"
)

// index maps hashes to scripts. It is immutable, so sessions can read it without a lock. An update
// copies only one shard, a few kilobytes even at the size limit. A nil index is empty.
type index [1 << partBits][]slot

// shardBits is the number of high key bits that select the shard.
const partBits = 7

func partOf(key uint64) uint64 { return key >> (64 - partBits) }

// slot is an index entry. Slots are sorted by key, then name, regardless of insertion order.
type slot struct {
	key    uint64
	script *Script
}

func (a slot) compare(b slot) int {
	return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.script.Name, b.script.Name))
}

// find returns the slots with the given key.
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

// with returns a copy of x with s added.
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

// without returns a copy of x without s, which must be present.
func (x *index) without(key uint64, s *Script) *index {
	next, part := *x, x[partOf(key)]
	at := slices.Index(part, slot{key, s})
	next[partOf(key)] = slices.Concat(part[:at], part[at+1:])
	return &next
}

// each calls fn for every script, in slot order.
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
