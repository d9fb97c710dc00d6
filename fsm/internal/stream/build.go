package stream

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// Node is a run of entries that Redis would store in one piece of memory.
type Node struct {
	First ID       // of the entry that it began with, even if that was deleted
	Last  ID       // of the entry that came last
	Total int      // how many entries it ever had
	Size  int      // bytes of Redis's listpack, without its two counts of entries
	Names [][]byte // of the fields of the entry that it began with
	// Entries are the entries that exist. Only EachNode sets them.
	Entries []Entry
}

// EachNode calls fn for every node, in order. A node is valid during the call.
func (s *Stream) EachNode(fn func(Node)) {
	at := 0
	var entries []Entry
	each := func(n node) bool {
		all := Node{First: n.first, Last: n.last, Total: n.total, Size: n.size}
		for i := 0; i < len(n.names); {
			var name []byte
			name, i = n.names.Next(i)
			all.Names = append(all.Names, name)
		}
		entries = entries[:0]
		s.entries.AscendAt(at, func(pos uint64, r dict.Record[dict.None]) bool {
			if len(entries) < n.live {
				entries = append(entries, decode(idAt(pos, r.Key), r.Data, n.names))
			}
			return len(entries) < n.live
		})
		at += n.live
		all.Entries = entries
		fn(all)
		return true
	}
	s.nodes.AscendAt(0, func(pos uint64, r dict.Record[dict.None]) bool { return each(readNode(pos, r)) })
	if s.tail.n > 0 {
		each(s.tail)
	}
}

// FilledNodes is how many nodes have an entry that exists.
func (s *Stream) FilledNodes() int {
	n := min(s.tail.live, 1)
	s.nodes.AscendAt(0, func(pos uint64, r dict.Record[dict.None]) bool {
		n += min(readNode(pos, r).live, 1)
		return true
	})
	return n
}

// Builder makes a stream from nodes and their entries. They may come from anywhere: it
// refuses invalid ones.
type Builder struct {
	s     *Stream
	order nodeOrder
}

// NewBuilder returns a Builder.
func NewBuilder(kit *dict.Kit) *Builder { return &Builder{s: New(kit)} }

// Node begins a node. Its entries come next. n is not kept.
func (b *Builder) Node(n Node) error {
	next := node{first: n.First, last: n.Last, total: n.Total, size: n.Size, n: len(n.Names)}
	for _, name := range n.Names {
		next.names = next.names.Append(name)
	}
	if err := b.order.nextNode(next); err != nil {
		return err
	}
	b.s.beginNode(next)
	return nil
}

// Entry adds an entry. pairs are fields and values in turn, and are not kept.
func (b *Builder) Entry(id ID, pairs [][]byte) error {
	if len(pairs) == 0 || len(pairs)%2 != 0 {
		return errors.New("an entry of a stream without fields")
	}
	if err := b.order.nextEntry(id); err != nil {
		return err
	}
	b.s.putEntry(id, b.s.encode(pairs, b.s.tail.sameNames(pairs)))
	return nil
}

// Done returns the stream. It gets this last ID, this highest deleted ID, and this count
// of entries ever added.
func (b *Builder) Done(last, maxDeleted ID, added uint64) (*Stream, error) {
	s := b.s
	s.last, s.maxDeleted, s.added = last, maxDeleted, added
	if last.Less(b.order.entry) {
		return nil, errAboveLast
	}
	return s, nil
}

var errAboveLast = errors.New("entries of a stream above its last ID")

// nodeOrder checks a sequence of nodes and their entries.
type nodeOrder struct {
	node  node // the current one; n is 0 before the first
	live  int  // its entries so far
	entry ID   // the latest entry
	// repeated is set if the current node has the same first ID as the one before it. Only the
	// last node can: see Stream.DropSuperseded.
	repeated bool
}

func (o *nodeOrder) nextNode(n node) error {
	if n.n == 0 || n.total < 0 || n.size < 0 {
		return errors.New("a node of a stream without fields")
	}
	if o.node.n > 0 {
		if o.repeated || n.first.Less(o.node.first) || !o.entry.Less(n.first) {
			return errors.New("nodes of a stream out of order")
		}
		o.repeated = n.first == o.node.first // the earlier node has no entries, or they would not be below n
	}
	o.node, o.live = n, 0
	return nil
}

func (o *nodeOrder) nextEntry(id ID) error {
	if o.node.n == 0 || id.Less(o.node.first) || !o.entry.Less(id) {
		return errors.New("entries of a stream out of order")
	}
	if o.live++; o.live > o.node.total {
		return errors.New("a node of a stream with more entries than it ever had")
	}
	o.entry = id
	return nil
}

// beginNode makes n, which has no entries yet, the last node.
func (s *Stream) beginNode(n node) {
	s.closeTail()
	s.tail = n
	s.bytes += n.recordCost()
}

// putEntry adds an entry to the last node. Its ID must be the highest, and its data valid.
func (s *Stream) putEntry(id ID, data []byte) {
	var buf [maxKey]byte
	key := id.key(&buf)
	c := &s.kit.Cursor
	if !c.SeekEnd(s.entries, id.MS, key) {
		panic("stream: an entry whose ID is not the highest")
	}
	c.Put(key, nil, data, nil)
	cost := entryCost(len(key), len(data))
	s.tail.live++
	s.tail.cost += cost
	s.bytes += cost
}
