package rdb

import (
	"bytes"

	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// A stream node is a listpack (redis/src/t_stream.c):
//
//	node:  live count | deleted count | field count | fields of the first entry | 0 | entries
//	entry: flags | ms delta | seq delta | values | item count
//	   or: flags | ms delta | seq delta | field count | field, value, ... | item count
//
// The second form is for entries whose fields differ from the node's. Deleted entries remain in the
// listpack.

// Node writes a node. RaftKV does not keep deleted entries, so it writes placeholders of the same
// total size. Redis then splits and trims nodes as it would have with the original.
func (s *StreamWriter) Node(n *StreamNode) {
	if !s.w.more() || s.skipEmptyNodes && len(n.Entries) == 0 {
		return
	}
	s.w.string(appendRawID(nil, n.First))
	live := len(n.Entries)
	l, body := &s.pack, &s.body
	l.n, body.n = 0, 0
	l.integer(int64(live))
	l.integer(int64(n.Total - live))
	counts := len(l.buf) - packHeaderSize
	l.integer(int64(len(n.Fields)))
	for _, field := range n.Fields {
		l.add(field)
	}
	l.integer(0)
	body.begin()
	body.n-- // begin counted an item
	last := n.First
	for i := range n.Entries {
		last = n.Entries[i].ID
		n.appendEntry(body, &n.Entries[i])
	}
	f := placeholderWriter{node: n, left: n.Total - live, portable: s.skipEmptyNodes}
	f.size = n.Size - (l.size() - counts) - (len(body.buf) - packHeaderSize)
	atEnd := f.left > 0 && last.less(n.Last)
	for f.left > 1 || f.left == 1 && !atEnd {
		f.append(l, n.First)
	}
	l.buf = bigcopy.Append(l.buf, body.buf[packHeaderSize:])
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

// placeholderWriter writes placeholders for deleted entries.
type placeholderWriter struct {
	node *StreamNode
	left int // entries left to write
	size int // bytes left to fill
	// portable shortens edge items by one byte so that every server can read them.
	portable bool
}

// The shortest placeholder reuses the node's field names if there are at most fewFields, and
// otherwise has a single field of its own. sameHead and ownHead are the fixed overheads of those
// two layouts: two bytes per integer, not counting the ID deltas.
const (
	fewFields = 2
	sameHead  = 2 + 2 // flags, count of items
	ownHead   = sameHead + 2
)

// append writes one placeholder. All are minimal except the last, which absorbs the remaining size.
func (f *placeholderWriter) append(l *listpack, id ID) {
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

// blank returns a non-numeric string of n bytes.
func (f *placeholderWriter) blank(n int) []byte {
	if f.portable && IsEdgeItem(n) {
		n--
	}
	return bytes.Repeat([]byte{'-'}, n)
}

// appendPadding adds two strings whose encodings total size bytes, or the minimum if size is too
// small. Two are needed because a single string cannot produce every size.
func (f *placeholderWriter) appendPadding(l *listpack, size int) {
	const maxGap, maxOverhead = 3, 10
	for first := range maxGap + 2 {
		rest := size - textSize(first)
		for n := max(0, rest-maxOverhead); n <= rest; n++ {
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
	it.failIf(len(n.Fields) == 0 || it.integer() != 0)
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
	r.failIf(it.bad || len(it.left) > 0 || len(n.Entries) != live)
	return n
}

// items is a cursor over the decoded items of a listpack.
type items struct {
	left [][]byte
	bad  bool
}

func (it *items) failIf(cond bool) { it.bad = it.bad || cond }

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
	it.failIf(!ok)
	return n
}

// count reads a count, which cannot exceed the number of remaining items.
func (it *items) count() int {
	n := it.integer()
	if n < 0 || n > int64(len(it.left)) {
		it.bad = true
		return 0
	}
	return int(n)
}

// entry reads one entry into n. Live entries must be in order.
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
	it.failIf(it.integer() != int64(len(e.Items)+extra) || len(e.Items) == 0)
	n.Last = id
	if flags&entryDeleted != 0 {
		return
	}
	it.failIf(id.less(n.First) || id == ID{})
	if before := len(n.Entries) - 1; before >= 0 {
		it.failIf(!n.Entries[before].ID.less(id))
	}
	n.Entries = append(n.Entries, e)
}
