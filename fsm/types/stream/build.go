package stream

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Node is a run of entries that Redis would store in one listpack.
type Node struct {
	First ID       // ID of the first entry added, even if since deleted
	Last  ID       // ID of the last entry added
	Total int      // entries ever added
	Size  int      // size of Redis's listpack, excluding the live and deleted counts
	Names [][]byte // field names of the first entry
	// Entries are the live entries. Only EachNode sets them.
	Entries []Entry
}

// EachNode calls fn for every node in order. The Node is valid only during the call.
func (s *Stream) EachNode(fn func(Node)) {
	at := 0
	var entries []Entry
	emit := func(n node) {
		all := Node{First: n.first, Last: n.last, Total: n.total, Size: n.size, Entries: entries}
		for i := 0; i < len(n.names); {
			var name []byte
			name, i = n.names.Next(i)
			all.Names = append(all.Names, name)
		}
		fn(all)
		entries = entries[:0]
	}
	hot := func(n node) bool {
		s.entries.AscendAt(at, func(pos uint64, r dict.Record) bool {
			if len(entries) < n.live {
				entries = append(entries, decode(idAt(pos, r.Key), r.Data, n.names))
			}
			return len(entries) < n.live
		})
		at += n.live
		emit(n)
		return true
	}
	s.walkNodes(ID{}, hot, func(r *run) bool {
		p := load(r, false)
		for i, e := range p.entries {
			if entries = append(entries, p.entry(i)); len(entries) == p.nodes[e.node].live {
				emit(p.nodes[e.node])
			}
		}
		return true
	})
	if s.tail.n > 0 {
		hot(s.tail)
	}
}

// FilledNodes returns the number of nodes that have live entries.
func (s *Stream) FilledNodes() int {
	n := min(s.tail.live, 1) + int(s.coldNodes)
	s.nodes.AscendAt(0, func(pos uint64, r dict.Record) bool {
		n += min(readNode(pos, r).live, 1)
		return true
	})
	return n
}

// Builder constructs a stream from nodes and their entries. It validates its input.
type Builder struct {
	s     *Stream
	order nodeOrder
}

// NewBuilder returns a Builder.
func NewBuilder(ws *dict.Workspace) *Builder { return &Builder{s: New(ws)} }

// Node starts a node, whose entries must follow. n is not retained.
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

// Entry adds an entry. pairs holds alternating fields and values and is not retained.
func (b *Builder) Entry(id ID, pairs [][]byte) error {
	if len(pairs) == 0 || len(pairs)%2 != 0 {
		return errors.New("stream entry has no fields")
	}
	if err := b.order.nextEntry(id); err != nil {
		return err
	}
	b.s.putEntry(id, b.s.encode(pairs, b.s.tail.sameNames(pairs)))
	return nil
}

// Done sets the last ID, the highest deleted ID and the count of entries ever added, and returns
// the stream.
func (b *Builder) Done(last, maxDeleted ID, added uint64) (*Stream, error) {
	s := b.s
	s.last, s.maxDeleted, s.added = last, maxDeleted, added
	if last.Less(b.order.entry) {
		return nil, errAboveLast
	}
	return s, nil
}

var errAboveLast = errors.New("stream has entries beyond its last ID")

// nodeOrder validates the order of nodes and entries.
type nodeOrder struct {
	node  node // current node; n is 0 before the first
	live  int  // entries seen in the current node
	entry ID   // most recent entry
	// repeated is set if the current node has the same first ID as its predecessor, which is
	// allowed only for the last node (see Stream.DropSuperseded).
	repeated bool
}

func (o *nodeOrder) nextNode(n node) error {
	if n.n == 0 || n.total < 0 || n.size < 0 {
		return errors.New("stream node has no fields")
	}
	if o.node.n > 0 {
		if o.repeated || n.first.Less(o.node.first) || !o.entry.Less(n.first) {
			return errors.New("stream nodes are out of order")
		}
		o.repeated = n.first == o.node.first // the checks above imply that the predecessor is empty
	}
	o.node, o.live = n, 0
	return nil
}

func (o *nodeOrder) nextEntry(id ID) error {
	if o.node.n == 0 || id.Less(o.node.first) || !o.entry.Less(id) {
		return errors.New("stream entries are out of order")
	}
	if o.live++; o.live > o.node.total {
		return errors.New("stream node has more entries than its total")
	}
	o.entry = id
	return nil
}

// beginNode appends the empty node n.
func (s *Stream) beginNode(n node) {
	s.closeTail()
	s.tail = n
	s.bytes += n.recordCost()
}

// putEntry adds an entry to the last node. id must be the highest ID and data must be valid.
func (s *Stream) putEntry(id ID, data []byte) {
	var buf [maxKeyLen]byte
	key := id.key(&buf)
	c := &s.ws.Cursor
	if !c.SeekEnd(s.entries, id.MS, key) {
		panic("stream: entry appended out of order")
	}
	c.PutLast(key, data)
	cost := entryCost(len(key), len(data))
	s.tail.live++
	s.tail.cost += cost
	s.bytes += cost
}
