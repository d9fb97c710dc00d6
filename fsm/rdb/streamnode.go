package rdb

import (
	"bytes"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// A node of a stream is a listpack. It begins with the number of entries, the number of
// deleted entries, the number of fields of the first entry, these fields, and a 0. Then
// comes each entry, even if it was deleted: its flags, the two differences between its ID
// and the node's, its values, and how many items this was. If its fields are not the
// node's, their number comes before the values, and each field before its value. Source:
// redis/src/t_stream.c.

// Node writes a node. We do not keep the content of deleted entries. Others take their
// place, with the same number of bytes altogether. So Redis begins its next node, and
// trims, as it would have done with the original.
func (s *StreamWriter) Node(n *StreamNode) {
	if !s.w.more() || s.onlyFilled && len(n.Entries) == 0 {
		return
	}
	s.w.string(appendRawID(nil, n.First))
	live := len(n.Entries)
	l, body := &s.pack, &s.body
	l.n, body.n = 0, 0
	l.integer(int64(live))
	l.integer(int64(n.Total - live))
	counts := len(l.buf) - packHead
	l.integer(int64(len(n.Fields)))
	for _, field := range n.Fields {
		l.add(field)
	}
	l.integer(0)
	body.begin()
	body.n-- // no items yet
	last := n.First
	for i := range n.Entries {
		last = n.Entries[i].ID
		n.appendEntry(body, &n.Entries[i])
	}
	f := filler{node: n, left: n.Total - live, portable: s.onlyFilled}
	f.size = n.Size - (l.size() - counts) - (len(body.buf) - packHead)
	atEnd := f.left > 0 && last.less(n.Last)
	for f.left > 1 || f.left == 1 && !atEnd {
		f.append(l, n.First)
	}
	l.buf = bigcopy.Append(l.buf, body.buf[packHead:])
	l.n += body.n
	if atEnd {
		f.append(l, n.Last)
	}
	s.w.string(l.bytes())
}

func (n *StreamNode) appendEntry(l *listpack, e *StreamEntry) {
	flags, items := int64(0), len(e.Items)+entryExtra
	if e.Same {
		flags = entrySame
	}
	n.appendHead(l, flags, e.ID)
	if !e.Same {
		items++
		l.integer(int64(len(e.Items) / 2))
	}
	for _, item := range e.Items {
		l.add(item)
	}
	l.integer(int64(items))
}

func (n *StreamNode) appendHead(l *listpack, flags int64, id ID) {
	l.integer(flags)
	l.integer(int64(id.MS - n.First.MS))
	l.integer(int64(id.Seq - n.First.Seq))
}

// filler writes deleted entries in place of those whose content is lost.
type filler struct {
	node *StreamNode
	left int // how many entries to write
	size int // how many bytes they must have altogether
	// portable makes an edge item one byte shorter, so that every server can read it.
	portable bool
}

// The shortest entry has the node's fields if these are few, and otherwise one field of
// its own. The numbers in both take two bytes, except the differences of IDs.
const (
	fewFields = 2
	sameHead  = 2 + 2 // flags, count of items
	ownHead   = sameHead + 2
)

// append writes one entry: each as short as possible, and the last as long as necessary.
func (f *filler) append(l *listpack, id ID) {
	n := f.node
	fields, ids := len(n.Fields), integerSize(int64(id.MS-n.First.MS))+integerSize(int64(id.Seq-n.First.Seq))
	own := fields > fewFields || f.left == 1 && f.size >= ownHead+ids+4
	rest := 0 // bytes for fields and values
	if f.left == 1 {
		rest = f.size - ids - sameHead
		if own {
			rest = f.size - ids - ownHead
		}
	}
	start := len(l.buf)
	if own {
		n.appendHead(l, entryDeleted, id)
		l.integer(1)
		f.appendPadding(l, rest)
		l.integer(2 + entryExtra + 1)
	} else {
		n.appendHead(l, entryDeleted|entrySame, id)
		for i := range fields {
			l.add(f.blank(max(0, rest-2*fields) * (1 - min(i, 1))))
		}
		l.integer(int64(fields + entryExtra))
	}
	f.left--
	f.size -= len(l.buf) - start
}

// blank returns a text of n bytes that is not a number.
func (f *filler) blank(n int) []byte {
	if f.portable && IsEdgeItem(n) {
		n--
	}
	return bytes.Repeat([]byte{'-'}, n)
}

// appendPadding adds two texts that together take size bytes, or as few as possible if
// size is too small. It takes two because a single text cannot have every length.
func (f *filler) appendPadding(l *listpack, size int) {
	const longestGap, mostHead = 3, 10
	for first := range longestGap + 2 {
		rest := size - textSize(first)
		for n := max(0, rest-mostHead); n <= rest; n++ {
			if textSize(n) == rest {
				l.add(f.blank(first))
				l.add(f.blank(n))
				return
			}
		}
	}
	l.add(nil)
	l.add(nil)
}

// streamNode reads a node.
func (r *reader) streamNode() (n StreamNode) {
	key := r.string()
	if r.bad || len(key) != rawID {
		r.bad = true
		return n
	}
	n.First = (&reader{rest: key}).rawID()
	b := r.packedString()
	it := items{left: r.unpack(b, nil), bad: r.bad}
	live, deleted := it.count(), it.count()
	n.Total, n.Size = live+deleted, len(b)-integerSize(int64(live))-integerSize(int64(deleted))
	n.Fields = it.take(it.count())
	it.refuse(len(n.Fields) == 0 || it.integer() != 0)
	for range n.Total {
		const entrySize = 48
		if it.bad || !r.allocate(entrySize) {
			break
		}
		it.entry(&n)
	}
	if e := n.Entries; len(e) > 0 && n.Last.less(e[len(e)-1].ID) {
		n.Last = e[len(e)-1].ID
	}
	r.refuse(it.bad || len(it.left) > 0 || len(n.Entries) != live)
	return n
}

// items are the items of a listpack that have not been read.
type items struct {
	left [][]byte
	bad  bool
}

// refuse is like reader.refuse.
func (it *items) refuse(is bool) { it.bad = it.bad || is }

func (it *items) take(n int) [][]byte {
	if it.bad || n > len(it.left) {
		it.bad = true
		return nil
	}
	taken := it.left[:n:n]
	it.left = it.left[n:]
	return taken
}

func (it *items) integer() int64 {
	item := it.take(1)
	if it.bad {
		return 0
	}
	n, ok := decimal.ParseInt(item[0])
	it.refuse(!ok)
	return n
}

// count reads how many things follow. Each takes at least one item.
func (it *items) count() int {
	n := it.integer()
	if n < 0 || n > int64(len(it.left)) {
		it.bad = true
		return 0
	}
	return int(n)
}

// entry reads an entry of a node. Those that were not deleted must be in order.
func (it *items) entry(n *StreamNode) {
	flags := it.integer()
	id := ID{n.First.MS + uint64(it.integer()), n.First.Seq + uint64(it.integer())}
	e := StreamEntry{ID: id, Same: flags&entrySame != 0}
	extra := entryExtra
	if fields := len(n.Fields); e.Same {
		e.Items = it.take(fields)
	} else {
		fields = it.count()
		e.Items = it.take(2 * fields)
		extra++
	}
	it.refuse(it.integer() != int64(len(e.Items)+extra) || len(e.Items) == 0)
	n.Last = id
	if flags&entryDeleted != 0 {
		return
	}
	it.refuse(id.less(n.First) || id == ID{})
	if before := len(n.Entries) - 1; before >= 0 {
		it.refuse(!n.Entries[before].ID.less(id))
	}
	n.Entries = append(n.Entries, e)
}
