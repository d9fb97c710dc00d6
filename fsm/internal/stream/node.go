package stream

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// node is a run of entries that Redis would store in one listpack.
type node struct {
	first ID  // of the entry that it began with, even if that was deleted
	last  ID  // of the entry that came last
	live  int // entries that exist
	total int // with deleted ones
	size  int // bytes of Redis's listpack, without the counts of live and deleted entries
	cost  int // memory of the live entries
	n     int // number of fields of the entry that it began with
	names pack.Seq
}

// nodeHead is how many bytes come before the names in a node's record.
const nodeHead = 44

// newNode returns a node that is to begin with this entry, but does not have it yet.
func newNode(id ID, pairs [][]byte) node {
	n := node{first: id, n: len(pairs) / 2}
	// The listpack's header and end, and what Redis calls the master entry.
	n.size = 6 + 1 + listpackInt(int64(n.n)) + listpackInt(0)
	for i := 0; i < len(pairs); i += 2 {
		n.names = n.names.Append(pairs[i])
		n.size += listpackString(pairs[i])
	}
	return n
}

// sameNames says whether an entry has the fields of the node.
func (n *node) sameNames(pairs [][]byte) bool {
	return len(pairs) == 2*n.n && equalNames(n.names, pairs)
}

// full says whether Redis would begin a new node for an entry. Source:
// redis/src/t_stream.c:streamAppendItem.
func (n *node) full(pairs [][]byte, limits Limits) bool {
	const most = 1 << 30 // of a listpack
	limit := limits.Bytes
	if limit <= 0 || limit > most {
		limit = most
	}
	add := 0
	for _, item := range pairs {
		add += len(item)
	}
	size := n.size + listpackInt(int64(n.live)) + listpackInt(int64(n.total-n.live))
	return size+add >= limit || limits.Entries > 0 && n.total >= limits.Entries
}

// recordCost is the memory of the node's record.
func (n *node) recordCost() int {
	var buf [maxKey]byte
	return entryCost(len(n.first.key(&buf)), nodeHead+len(n.names))
}

// storeNode writes a node to its record. The last node has none.
func (s *Stream) storeNode(n node) {
	var buf [maxKey]byte
	key := n.first.key(&buf)
	c := &s.kit.Cursor
	if !c.SeekEnd(s.nodes, n.first.MS, key) {
		c.Seek(s.nodes, n.first.MS, key, nil)
	}
	var head [nodeHead]byte
	b := binary.LittleEndian.AppendUint64(head[:0], n.last.MS)
	b = binary.LittleEndian.AppendUint64(b, n.last.Seq)
	b = binary.LittleEndian.AppendUint32(b, uint32(n.live))
	b = binary.LittleEndian.AppendUint32(b, uint32(n.total))
	b = binary.LittleEndian.AppendUint64(b, uint64(n.size))
	b = binary.LittleEndian.AppendUint64(b, uint64(n.cost))
	b = binary.LittleEndian.AppendUint32(b, uint32(n.n))
	c.Put(key, b, bigcopy.Clone(n.names), nil) // names may point into the table
}

// readNode returns the node in a record.
func readNode(pos uint64, r dict.Record[dict.None]) node {
	b := r.Data
	return node{
		first: idAt(pos, r.Key),
		last:  ID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])},
		live:  int(binary.LittleEndian.Uint32(b[16:])),
		total: int(binary.LittleEndian.Uint32(b[20:])),
		size:  int(binary.LittleEndian.Uint64(b[24:])),
		cost:  int(binary.LittleEndian.Uint64(b[32:])),
		n:     int(binary.LittleEndian.Uint32(b[40:])),
		names: b[nodeHead:],
	}
}

// nodeOf returns the node of an entry that exists or was just deleted, and the ID that
// the next node begins with, MaxID if there is none.
func (s *Stream) nodeOf(id ID) (n node, next ID) {
	if !id.Less(s.tail.first) {
		return s.tail, MaxID
	}
	var buf [maxKey]byte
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

// closeTail stores the last node, if there is one, with the others.
func (s *Stream) closeTail() {
	if s.tail.n > 0 {
		s.dropSuperseded() // otherwise its record would be overwritten, and still count in Size
		s.storeNode(s.tail)
	}
	s.tail = node{}
}

// DropSuperseded removes the node that the last Append has superseded, if there is one. After Last
// was set back, a new node can begin with the same ID as an empty node before it. Redis replaces
// the empty node. Without this call it stays until the new node is full.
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

// dropTail removes the last node, which has no entries. The one before it becomes the
// last: it gets new entries while it has room.
func (s *Stream) dropTail() {
	s.bytes -= s.tail.recordCost()
	s.tail = node{}
	if pos, r, ok := s.nodes.At(s.nodes.Len() - 1); ok {
		n := readNode(pos, r)
		n.names = bigcopy.Clone(n.names)
		s.tail = n
		s.forget(n)
	}
}

// dropNode removes a node without entries that is not the last one.
func (s *Stream) dropNode(n node) {
	s.bytes -= n.recordCost()
	s.forget(n)
}

// forget removes a node's record.
func (s *Stream) forget(n node) {
	var buf [maxKey]byte
	c := &s.kit.Cursor
	c.Seek(s.nodes, n.first.MS, n.first.key(&buf), nil)
	c.Delete()
}

// Nodes is the number of nodes.
func (s *Stream) Nodes() int {
	if s.tail.n > 0 {
		return s.nodes.Len() + 1
	}
	return 0
}

// listpackEntry is how many bytes an entry takes in Redis's listpack: flags, the
// difference between its ID and the node's first, the fields if they are not the node's,
// the values, and the number of items. Source: redis/src/t_stream.c:streamAppendItem.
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

// listpackInt is how many bytes an integer takes in a listpack. Source:
// redis/src/listpack.c.
func listpackInt(v int64) int {
	const back = 1 // the length after it, for walking backwards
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

// listpackString is how many bytes a string takes in a listpack, which stores the text of
// an integer as an integer.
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
