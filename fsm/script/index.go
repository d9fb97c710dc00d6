package script

import (
	"cmp"
	"slices"
)

// index maps hashes to scripts. It is immutable, so sessions can read it without a lock. An update
// copies only one shard, a few kilobytes even at the size limit. A nil index is empty.
type index [1 << shardBits][]slot

// shardBits is the number of high key bits that select the shard.
const shardBits = 7

func shardOf(key uint64) uint64 { return key >> (64 - shardBits) }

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
	shard := x[shardOf(key)]
	from, _ := slices.BinarySearchFunc(shard, key, func(s slot, key uint64) int { return cmp.Compare(s.key, key) })
	to := from
	for to < len(shard) && shard[to].key == key {
		to++
	}
	return shard[from:to]
}

// with returns a copy of x with s added.
func (x *index) with(key uint64, s *Script) *index {
	var next index
	if x != nil {
		next = *x
	}
	shard := next[shardOf(key)]
	at, _ := slices.BinarySearchFunc(shard, slot{key, s}, slot.compare)
	next[shardOf(key)] = slices.Concat(shard[:at], []slot{{key, s}}, shard[at:])
	return &next
}

// without returns a copy of x without s, which must be present.
func (x *index) without(key uint64, s *Script) *index {
	next, shard := *x, x[shardOf(key)]
	at := slices.Index(shard, slot{key, s})
	next[shardOf(key)] = slices.Concat(shard[:at], shard[at+1:])
	return &next
}

// each calls fn for every script, in slot order.
func (x *index) each(fn func(*Script)) {
	if x == nil {
		return
	}
	for _, shard := range x {
		for _, s := range shard {
			fn(s.script)
		}
	}
}
