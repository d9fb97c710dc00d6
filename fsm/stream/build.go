package stream

import (
	"bytes"
	"fmt"

	"github.com/raftkv/raftkv/fsm/dict"
	"github.com/raftkv/raftkv/fsm/pack"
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
	entry ID // the last entry
}

// NewBuilder returns a Builder.
func NewBuilder(kit *dict.Kit) *Builder { return &Builder{s: New(kit)} }

// Node begins a node. Its entries come next. n is not kept.
func (b *Builder) Node(n Node) error {
	next := node{first: n.First, last: n.Last, total: n.Total, size: n.Size, n: len(n.Names)}
	for _, name := range n.Names {
		next.names = next.names.Append(name)
	}
	return b.begin(next)
}

// Entry adds an entry. pairs are fields and values in turn, and are not kept.
func (b *Builder) Entry(id ID, pairs [][]byte) error {
	if len(pairs) == 0 || len(pairs)%2 != 0 {
		return fmt.Errorf("an entry of a stream without fields")
	}
	return b.put(id, b.s.encode(pairs, b.s.tail.sameNames(pairs)))
}

// Done returns the stream. It gets this last ID, this highest deleted ID, and this count
// of entries ever added.
func (b *Builder) Done(last, maxDeleted ID, added uint64) (*Stream, error) {
	s := b.s
	s.last, s.maxDeleted, s.added = last, maxDeleted, added
	if last.Less(b.entry) {
		return nil, fmt.Errorf("entries of a stream above its last ID")
	}
	return s, b.checkTail()
}

// begin begins a node.
func (b *Builder) begin(n node) error {
	s := b.s
	if n.n == 0 || n.total < 0 || n.size < 0 {
		return fmt.Errorf("a node of a stream without fields")
	}
	if s.tail.n > 0 && !(s.tail.first.Less(n.first) && b.entry.Less(n.first)) {
		return fmt.Errorf("nodes of a stream out of order")
	}
	if err := b.checkTail(); err != nil {
		return err
	}
	s.closeTail()
	s.tail = n
	s.bytes += s.tail.recordCost()
	return nil
}

func (b *Builder) checkTail() error {
	if b.s.tail.live > b.s.tail.total {
		return fmt.Errorf("a node of a stream with more entries than it ever had")
	}
	return nil
}

// put adds an entry from its data, which must be valid.
func (b *Builder) put(id ID, data []byte) error {
	s := b.s
	n := &s.tail
	if n.n == 0 || id.Less(n.first) || !b.entry.Less(id) {
		return fmt.Errorf("entries of a stream out of order")
	}
	b.entry = id
	var buf [maxKey]byte
	key := id.key(&buf)
	c := &s.kit.Cursor
	c.SeekEnd(s.entries, id.MS, key)
	c.Put(key, nil, data, nil)
	cost := entryCost(len(key), len(data))
	n.live++
	n.cost += cost
	s.bytes += cost
	return nil
}

// namesOf reads the names of a node's fields.
func namesOf(b []byte) (names pack.Seq, n int, err error) {
	names = bytes.Clone(b)
	n, ok := names.Count()
	if !ok || n == 0 {
		err = fmt.Errorf("a node of a stream without fields")
	}
	return names, n, err
}
