package stream

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// Entry is a stream entry.
type Entry struct {
	ID    ID
	pairs int
	names pack.Seq // the node's field names; nil if items includes names
	items pack.Seq
}

// Len returns the number of fields.
func (e *Entry) Len() int { return e.pairs }

// Size returns the approximate size of the fields and values.
func (e *Entry) Size() int { return len(e.names) + len(e.items) }

// Same reports whether the entry has the same field names as the first entry of its node.
func (e *Entry) Same() bool { return e.names != nil }

// Each calls fn for every field and value in insertion order.
func (e *Entry) Each(fn func(field, value []byte)) {
	at, nameAt := 0, 0
	for range e.pairs {
		var field, value []byte
		if e.names != nil {
			field, nameAt = e.names.Next(nameAt)
		} else {
			field, at = e.items.Next(at)
		}
		value, at = e.items.Next(at)
		fn(field, value)
	}
}

func decode(id ID, data []byte, names pack.Seq) Entry {
	head, n := binary.Uvarint(data)
	e := Entry{ID: id, pairs: int(head >> 1), items: data[n:]}
	if head&sameNames != 0 {
		e.names = names
	}
	return e
}

// Get returns the entry with the given ID.
func (s *Stream) Get(id ID) (e Entry, ok bool) {
	var buf [maxKeyLen]byte
	r, ok := s.entries.Get(id.MS, id.key(&buf))
	if !ok {
		return s.coldEntry(id)
	}
	n, _ := s.nodeOf(id)
	return decode(id, r.Data, n.names), true
}

// Has reports whether the entry exists.
func (s *Stream) Has(id ID) bool {
	var buf [maxKeyLen]byte
	_, ok := s.entries.Get(id.MS, id.key(&buf))
	if !ok {
		_, ok = s.coldEntry(id)
	}
	return ok
}

// Count returns the number of entries in the inclusive range [from, to].
func (s *Stream) Count(from, to ID) int {
	if to.Less(from) {
		return 0
	}
	return s.rankAbove(to) - s.rank(from)
}

// rank returns the number of entries below id.
func (s *Stream) rank(id ID) int {
	if s.cold.Empty() {
		return rank(s.entries, id)
	}
	return rank(s.entries, id) + s.coldRank(id)
}

func rank(t *dict.Table, id ID) int {
	var buf [maxKeyLen]byte
	n, _ := t.Rank(id.MS, id.key(&buf))
	return n
}

// rankAbove returns the number of entries at or below id.
func (s *Stream) rankAbove(id ID) int {
	if next, ok := id.Next(); ok {
		return s.rank(next)
	}
	return s.Len()
}

// Ascend calls fn in order for each entry whose ID is >= from, until fn returns false. fn may
// modify only the stream's groups.
func (s *Stream) Ascend(from ID, fn func(Entry) bool) {
	if s.cold.Empty() {
		s.ascendHot(from, fn)
	} else {
		s.ascendMixed(from, fn)
	}
}

// ascendHot is Ascend for the entries in memory.
func (s *Stream) ascendHot(from ID, fn func(Entry) bool) {
	var names pack.Seq
	var end ID // first ID of the next node
	known := false
	s.entries.AscendAt(rank(s.entries, from), func(pos uint64, r dict.Record) bool {
		id := idAt(pos, r.Key)
		if !known || !id.Less(end) {
			var n node
			n, end = s.nodeOf(id)
			names, known = n.names, true
		}
		return fn(decode(id, r.Data, names))
	})
}

// Descend is like Ascend but visits the entries whose ID is <= from, in descending order.
func (s *Stream) Descend(from ID, fn func(Entry) bool) {
	if s.cold.Empty() {
		s.descendHot(from, fn)
	} else {
		s.descendMixed(from, fn)
	}
}

// descendHot is Descend for the entries in memory.
func (s *Stream) descendHot(from ID, fn func(Entry) bool) {
	end := s.entries.Len()
	if next, ok := from.Next(); ok {
		end = rank(s.entries, next)
	}
	var n node
	known := false
	s.entries.DescendAt(end-1, func(pos uint64, r dict.Record) bool {
		id := idAt(pos, r.Key)
		if !known || id.Less(n.first) {
			n, _ = s.nodeOf(id)
			known = true
		}
		return fn(decode(id, r.Data, n.names))
	})
}
