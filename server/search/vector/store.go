package vector

import (
	"bytes"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"unsafe"
)

const (
	// none is the absent node, row or ID.
	none     = math.MaxUint32
	maxLevel = 24
)

// store holds the nodes: their records, their links, and a hash table that finds them by content.
type store struct {
	*codec
	m int // the capacity of a list above level 0, or 0 for FLAT

	records rows
	base    rows // the lists of level 0, numbered like records
	upper   rows // the lists of the other levels

	used        int // nodes that are not free
	freeRecords uint32
	freeLists   uint32 // in upper

	buckets    []uint32 // the length is a power of two
	multiplier uint64   // random and odd, so that clients cannot aim at a bucket
}

func newStore(c Config, codec *codec) store {
	s := store{codec: codec, freeRecords: none, freeLists: none, buckets: []uint32{none, none}, multiplier: rand.Uint64() | 1}
	s.records = newRows(headerSize + s.size)
	if c.Algorithm.HasGraph() {
		s.m, s.base, s.upper = c.M, newRows(listSize(2*c.M)), newRows(listSize(c.M))
	}
	return s
}

func (s *store) record(n uint32) *record { return (*record)(s.records.at(n)) }

func (s *store) bucket(hash uint64) *uint32 {
	i, _ := bits.Mul64(hash*s.multiplier, uint64(len(s.buckets)))
	return &s.buckets[i]
}

// find returns the first node in the hash's bucket that matches, or none.
func (s *store) find(hash uint64, matches func(uint32, *record) bool) uint32 {
	n := *s.bucket(hash)
	for n != none && !matches(n, s.record(n)) {
		n = s.record(n).next
	}
	return n
}

func (s *store) equal(a, b *record) bool { return bytes.Equal(s.content(a), s.content(b)) }

// levelOf returns the top level of the node with this hash. Each level has 1/m of the nodes below it.
func (s *store) levelOf(hash uint64) (level int) {
	if s.m == 0 {
		return 0
	}
	for limit := math.MaxUint64 / uint64(s.m); hash < limit && level < maxLevel; limit /= uint64(s.m) {
		level++
	}
	return level
}

// hasRoom reports whether add can run without reserve, which moves rows.
func (s *store) hasRoom(hash uint64) bool {
	return (s.freeRecords != none || s.records.len < s.records.cap && (s.m == 0 || s.base.len < s.base.cap)) &&
		s.upper.len+s.levelOf(hash) <= s.upper.cap
}

func (s *store) reserve(hash uint64) {
	s.records.reserve(1)
	if s.m > 0 {
		s.base.reserve(1)
		s.upper.reserve(s.levelOf(hash))
	}
}

// add copies r into a node without members or links.
func (s *store) add(r *record, hash uint64) uint32 {
	if s.used++; s.used > len(s.buckets) {
		s.growBuckets()
	}
	n := s.freeRecords
	if n != none {
		s.freeRecords = s.record(n).next
	} else if n = s.records.add(); s.m > 0 {
		s.base.add()
	}
	added, bucket := s.record(n), s.bucket(hash)
	*added = record{norm: r.norm, noise: r.noise, first: none, next: *bucket}
	copy(s.content(added), s.content(r))
	*bucket = n
	if s.m > 0 {
		s.addLists(n, s.levelOf(hash))
	}
	return n
}

func (s *store) addLists(n uint32, level int) {
	l := s.list(n, 0)
	for range level {
		row := s.freeLists
		if row == none {
			row = s.upper.add()
		} else {
			s.freeLists = (*list)(s.upper.at(row)).up
		}
		*l = list{up: row}
		l = (*list)(s.upper.at(row))
	}
	*l = list{up: none}
}

// free releases a node that has no members, and that no list links to.
func (s *store) free(n uint32) {
	r := s.record(n)
	link := s.bucket(s.hash(r))
	for *link != n {
		link = &s.record(*link).next
	}
	*link, r.next, s.freeRecords = r.next, s.freeRecords, n
	if s.used--; s.m == 0 {
		return
	}
	for row := s.list(n, 0).up; row != none; {
		l := (*list)(s.upper.at(row))
		row, l.up, s.freeLists = l.up, s.freeLists, row
	}
}

func (s *store) growBuckets() {
	old := s.buckets
	s.buckets = slices.Repeat([]uint32{none}, 2*len(old))
	for _, n := range old {
		for n != none {
			r := s.record(n)
			bucket := s.bucket(s.hash(r))
			n, r.next, *bucket = r.next, *bucket, n
		}
	}
}

// sparse reports whether most slots are free.
func (s *store) sparse() bool { return s.records.len > 2*s.used+minCompaction }

func (s *store) bytes() int {
	return s.records.bytes() + s.base.bytes() + s.upper.bytes() + 4*cap(s.buckets)
}

// list returns the links of n at a level that n has.
func (s *store) list(n uint32, level int) *list {
	l := (*list)(s.base.at(n))
	for range level {
		l = (*list)(s.upper.at(l.up))
	}
	return l
}

// level returns the top level of n.
func (s *store) level(n uint32) (level int) {
	for l := s.list(n, 0); l.up != none; l = (*list)(s.upper.at(l.up)) {
		level++
	}
	return level
}

// maxLinks returns the capacity of a list.
func (s *store) maxLinks(level int) int {
	if level == 0 {
		return 2 * s.m
	}
	return s.m
}

// list is the header of a node's links at one level, which follow it in memory. Writers hold the
// node's lock. Readers hold none, so they may see a mix of old and new links, all of which are valid.
type list struct {
	count uint32 // atomic
	up    uint32 // the row of the next level, or none
}

func listSize(links int) int { return roundUp(int(unsafe.Sizeof(list{}))+4*links, 8) }

// slots returns the first n links, which must be accessed atomically.
func (l *list) slots(n int) []uint32 { return unsafe.Slice(&l.up, 1+n)[1:] }

func (l *list) links() []uint32 { return l.slots(int(atomic.LoadUint32(&l.count))) }

func (l *list) appendTo(dst []uint32) []uint32 {
	links := l.links()
	for i := range links {
		dst = append(dst, atomic.LoadUint32(&links[i]))
	}
	return dst
}

func (l *list) set(links []uint32) {
	slots := l.slots(len(links))
	for i, n := range links {
		if atomic.LoadUint32(&slots[i]) != n {
			atomic.StoreUint32(&slots[i], n)
		}
	}
	atomic.StoreUint32(&l.count, uint32(len(links)))
}

// fill is a faster set for callers that run exclusively.
func (l *list) fill(links []uint32) { l.count = uint32(copy(l.slots(len(links)), links)) }
