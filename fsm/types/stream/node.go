package stream

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// node is a run of entries that Redis would store in one listpack.
type node struct {
	first ID // ID of the first entry added, even if since deleted
	last  ID // ID of the last entry added
	live  int
	total int // including deleted entries
	size  int // size of Redis's listpack, excluding the live and deleted counts
	cost  int // memory of the live entries
	n     int // number of fields in the first entry
	names pack.Seq
}

// nodeHeaderSize is the size of a node record before the names.
const nodeHeaderSize = 44

// newNode returns an empty node whose first entry will be (id, pairs).
func newNode(id ID, pairs [][]byte) node {
	n := node{first: id, n: len(pairs) / 2}
	// The listpack header and terminator, plus Redis's master entry.
	n.size = 6 + 1 + listpackInt(int64(n.n)) + listpackInt(0)
	for i := 0; i < len(pairs); i += 2 {
		n.names = n.names.Append(pairs[i])
		n.size += listpackString(pairs[i])
	}
	return n
}

// sameNames reports whether pairs has the node's field names.
func (n *node) sameNames(pairs [][]byte) bool {
	return len(pairs) == 2*n.n && equalNames(n.names, pairs)
}

// full reports whether Redis would start a new node for pairs. Source:
// redis/src/t_stream.c:streamAppendItem.
func (n *node) full(pairs [][]byte, limits Limits) bool {
	const maxListpack = 1 << 30
	limit := limits.Bytes
	if limit <= 0 || limit > maxListpack {
		limit = maxListpack
	}
	add := 0
	for _, item := range pairs {
		add += len(item)
	}
	size := n.size + listpackInt(int64(n.live)) + listpackInt(int64(n.total-n.live))
	return size+add >= limit || limits.Entries > 0 && n.total >= limits.Entries
}

// recordCost returns the memory used by the node's record.
func (n *node) recordCost() int {
	var buf [maxKeyLen]byte
	return entryCost(len(n.first.key(&buf)), nodeHeaderSize+len(n.names))
}

// storeNode writes n to the node table, which holds every node except the tail.
func (s *Stream) storeNode(n node) {
	var buf [maxKeyLen]byte
	key := n.first.key(&buf)
	c := &s.ws.Cursor
	if !c.SeekEnd(s.nodes, n.first.MS, key) {
		c.Seek(s.nodes, n.first.MS, key, nil)
	}
	var head [nodeHeaderSize]byte
	c.Put(key, n.appendHeader(head[:0]), bigcopy.Clone(n.names), nil) // names may alias the table
}

func (n *node) appendHeader(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, n.last.MS)
	b = binary.LittleEndian.AppendUint64(b, n.last.Seq)
	b = binary.LittleEndian.AppendUint32(b, uint32(n.live))
	b = binary.LittleEndian.AppendUint32(b, uint32(n.total))
	b = binary.LittleEndian.AppendUint64(b, uint64(n.size))
	b = binary.LittleEndian.AppendUint64(b, uint64(n.cost))
	return binary.LittleEndian.AppendUint32(b, uint32(n.n))
}

func readNode(pos uint64, r dict.Record) node {
	b := r.Data
	return node{
		first: idAt(pos, r.Key),
		last:  ID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])},
		live:  int(binary.LittleEndian.Uint32(b[16:])),
		total: int(binary.LittleEndian.Uint32(b[20:])),
		size:  int(binary.LittleEndian.Uint64(b[24:])),
		cost:  int(binary.LittleEndian.Uint64(b[32:])),
		n:     int(binary.LittleEndian.Uint32(b[40:])),
		names: b[nodeHeaderSize:],
	}
}

// walkNodes visits the nodes before the tail in order, until a function returns false: those in the table whose first
// ID is at least from, and the runs that have such an entry. The functions must not change nodes or entries.
func (s *Stream) walkNodes(from ID, hot func(node) bool, inRun func(*run) bool) (completed bool) {
	r, start := s.runFrom(from)
	more := true
	runsBelow := func(id ID) {
		for ; more && r != nil && !id.Less(r.Summary.first); r = s.cold.At(start) {
			more, start = inRun(r), start+r.Items
		}
	}
	s.nodes.AscendAt(rank(s.nodes, from), func(pos uint64, record dict.Record) bool {
		n := readNode(pos, record)
		runsBelow(n.first)
		more = more && hot(n)
		return more
	})
	runsBelow(MaxID)
	return more
}

// nodesFrom visits the nodes before the tail whose first ID is at least from, until fn returns false.
func (s *Stream) nodesFrom(from ID, fn func(node) bool) (completed bool) {
	keep := true
	return s.walkNodes(from, fn, func(r *run) bool {
		nodes := load(r, keep).nodes
		keep = false
		return !slices.ContainsFunc(nodes, func(n node) bool { return !n.first.Less(from) && !fn(n) })
	})
}

// nodeFrom returns the first node that nodesFrom would visit, or else the tail.
func (s *Stream) nodeFrom(from ID) (n node, isTail bool) {
	n = s.tail
	isTail = s.nodesFrom(from, func(found node) bool {
		n = found
		return false
	})
	return n, isTail
}

// nodeOf returns the node of a live or just-deleted entry in memory, and the first ID of the next node in memory (MaxID
// if none).
func (s *Stream) nodeOf(id ID) (n node, next ID) {
	if !id.Less(s.tail.first) {
		return s.tail, MaxID
	}
	var buf [maxKeyLen]byte
	rank, found := s.nodes.Rank(id.MS, id.key(&buf))
	if !found {
		rank--
	}
	pos, r, _ := s.nodes.At(rank)
	n, next = readNode(pos, r), s.tail.first
	if pos, r, ok := s.nodes.At(rank + 1); ok {
		next = idAt(pos, r.Key)
	}
	return n, next
}

// closeTail moves the tail node, if any, into the node table.
func (s *Stream) closeTail() {
	if s.tail.n > 0 {
		s.dropSuperseded() // otherwise the superseded node's record would be overwritten but still count in Size
		s.storeNode(s.tail)
	}
	s.tail = node{}
}

// DropSuperseded removes the empty node, if any, that the last Append superseded. This happens
// after SetLast lowers the last ID: a new node can then have the same first ID as an empty
// predecessor. Redis replaces the empty node immediately; without this call it remains until the
// new node is full.
func (s *Stream) DropSuperseded() {
	if s.tail.total == 1 {
		s.dropSuperseded()
	}
}

func (s *Stream) dropSuperseded() {
	if pos, r, ok := s.nodes.At(s.nodes.Len() - 1); ok && idAt(pos, r.Key) == s.tail.first {
		s.dropNode(readNode(pos, r))
	}
}

// dropTail removes the empty tail node. Its predecessor becomes the tail and accepts entries until
// it is full.
func (s *Stream) dropTail() {
	s.bytes -= s.tail.recordCost()
	s.tail = node{}
	if r := s.lastRun(); r != nil && !r.Summary.first.Less(idOf(s.nodes, s.nodes.Len()-1)) {
		s.thaw(r)
	}
	if pos, r, ok := s.nodes.At(s.nodes.Len() - 1); ok {
		n := readNode(pos, r)
		n.names = bigcopy.Clone(n.names)
		s.tail = n
		s.deleteRecord(n)
	}
}

// dropNode removes an empty node other than the tail.
func (s *Stream) dropNode(n node) {
	s.bytes -= n.recordCost()
	s.deleteRecord(n)
}

// deleteRecord removes n from the node table.
func (s *Stream) deleteRecord(n node) {
	var buf [maxKeyLen]byte
	c := &s.ws.Cursor
	c.Seek(s.nodes, n.first.MS, n.first.key(&buf), nil)
	c.Delete()
}

// Nodes returns the number of nodes.
func (s *Stream) Nodes() int {
	if s.tail.n > 0 {
		return s.nodes.Len() + int(s.coldNodes) + 1
	}
	return 0
}

// listpackEntry returns the size of an entry in Redis's listpack: flags, ID delta, field names
// unless they match the node's, values and item count. Source:
// redis/src/t_stream.c:streamAppendItem.
func listpackEntry(first, id ID, pairs [][]byte, same bool) int {
	n := listpackInt(0) + listpackInt(int64(id.MS-first.MS)) + listpackInt(int64(id.Seq-first.Seq))
	items := int64(len(pairs)/2 + 3)
	if !same {
		items += int64(len(pairs)/2 + 1)
		n += listpackInt(int64(len(pairs) / 2))
	}
	for i, item := range pairs {
		if i%2 == 1 || !same {
			n += listpackString(item)
		}
	}
	return n + listpackInt(items)
}

// listpackInt returns the size of an integer in a listpack. Source: redis/src/listpack.c.
func listpackInt(v int64) int {
	const back = 1 // trailing length, for reverse traversal
	switch {
	case 0 <= v && v <= 127:
		return 1 + back
	case -4096 <= v && v <= 4095:
		return 2 + back
	case math.MinInt16 <= v && v <= math.MaxInt16:
		return 3 + back
	case -1<<23 <= v && v < 1<<23:
		return 4 + back
	case math.MinInt32 <= v && v <= math.MaxInt32:
		return 5 + back
	}
	return 9 + back
}

// listpackString returns the size of a string in a listpack, which encodes numeric strings as
// integers.
func listpackString(b []byte) int {
	if v, ok := decimal.ParseInt(b); ok {
		return listpackInt(v)
	}
	n := len(b)
	switch {
	case n < 64:
		n++
	case n < 4096:
		n += 2
	default:
		n += 5
	}
	switch {
	case n <= 127:
		return n + 1
	case n < 16383:
		return n + 2
	case n < 2097151:
		return n + 3
	case n < 268435455:
		return n + 4
	}
	return n + 5
}
