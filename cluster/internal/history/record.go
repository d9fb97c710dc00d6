package history

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/wire"
)

const (
	// maxSpans is how many terms a record keeps. It drops the oldest.
	maxSpans = 1024
	// endless is the last index of the span of a leader's current term, which covers all its future entries.
	endless = math.MaxInt64
)

// A span states that the entries from first to last belong to one term. The term may have further entries.
type span struct {
	term, first, last uint64
	// id tells apart two leaders that have used the same term number. It is the batch ID of the term's first command,
	// or 0 if that is unknown.
	id uint64
	// awaitsID is set while the span includes the first entry of its term, but no command to take the ID from. It is
	// not encoded.
	awaitsID bool
}

// A record describes one node's log, including the part that snapshots have replaced. It may have gaps. Two records can
// conflict only at indexes that both cover.
type record struct {
	spans     []span // by term, and so by index
	committed uint64 // the entries up to this index are committed
}

// recordOfEntry returns a record of one entry, which is empty for index 0.
func recordOfEntry(index, term uint64) record {
	if index == 0 {
		return record{}
	}
	return record{spans: []span{{term: term, first: index, last: index}}}
}

// tail returns the last span, or zero.
func (r record) tail() span {
	if len(r.spans) == 0 {
		return span{}
	}
	return r.spans[len(r.spans)-1]
}

// find returns the position at which the span of term is, or would be inserted.
func (r record) find(term uint64) (i int, found bool) {
	return slices.BinarySearchFunc(r.spans, term, func(s span, term uint64) int { return cmp.Compare(s.term, term) })
}

// contains reports whether r states that the entry at index has the given term.
func (r record) contains(index, term uint64) bool {
	i, found := r.find(term)
	return found && r.spans[i].first <= index && index <= r.spans[i].last
}

// append adds an entry that follows all others.
func (r *record) append(e *raft.Log) {
	if len(r.spans) == 0 || r.tail().term != e.Term {
		// A leader starts its term with a no-op.
		r.spans = append(r.spans, span{term: e.Term, first: e.Index, awaitsID: e.Type == raft.LogNoop})
		r.trim()
	}
	s := &r.spans[len(r.spans)-1]
	if s.last = e.Index; s.awaitsID && e.Type == raft.LogCommand {
		s.id, s.awaitsID = entry.IDOf(e.Data), false
	}
}

func (r *record) trim() { r.spans = r.spans[max(0, len(r.spans)-maxSpans):] }

// truncate removes the entries after index.
func (r *record) truncate(index uint64) {
	for len(r.spans) > 0 && r.tail().first > index {
		r.spans = r.spans[:len(r.spans)-1]
	}
	if r.tail().last > index {
		r.spans[len(r.spans)-1].last = index
	}
	r.committed = min(r.committed, index)
}

// upTo returns a copy of r without the entries after index.
func (r record) upTo(index uint64) record {
	r.spans = slices.Clone(r.spans)
	r.truncate(index)
	return r
}

// merge adds the spans of other to r. The two records must not conflict.
func (r *record) merge(other record) {
	for _, o := range other.spans {
		i, found := r.find(o.term)
		if !found {
			r.spans = slices.Insert(r.spans, i, o)
			continue
		}
		s := &r.spans[i]
		s.first, s.last, s.id = min(s.first, o.first), max(s.last, o.last), cmp.Or(s.id, o.id)
		s.awaitsID = s.id == 0 && (s.awaitsID || o.awaitsID)
	}
	r.committed = max(r.committed, other.committed)
	r.trim()
}

// A difference describes how two logs differ. It is zero if no difference is known.
type difference struct {
	index uint64 // of the first entry that differs
	// forked is set if Raft cannot have produced both logs: each has committed its entry at index, or both have later
	// entries with the same term number. Otherwise one log may just have an uncommitted tail.
	forked bool
}

// compare returns the difference between two logs.
func compare(a, b record) difference {
	index := min(firstMismatch(a, b), firstMismatch(b, a))
	if index == math.MaxUint64 {
		return difference{}
	}
	sharesTerm := slices.ContainsFunc(a.spans, func(s span) bool {
		i, found := b.find(s.term)
		return found && min(s.last, b.spans[i].last) >= index
	})
	return difference{index, sharesTerm || index <= min(a.committed, b.committed)}
}

// firstMismatch returns the first index at which a starts a term while b is in an earlier term, or in a term with the
// same number and another ID. It returns math.MaxUint64 if there is none.
func firstMismatch(a, b record) uint64 {
	for _, s := range a.spans {
		i, found := b.find(s.term)
		if i > 0 && b.spans[i-1].last >= s.first || found && s.id != 0 && b.spans[i].id != 0 && s.id != b.spans[i].id {
			return s.first
		}
	}
	return math.MaxUint64
}

// encode returns the form of r that is stored and sent. All numbers but the ID are varints.
//
//	committed, span count, then for each span:
//	  term minus the previous term, first minus the previous last, last minus first, ID (8 bytes)
func (r record) encode() []byte {
	b := binary.AppendUvarint(nil, r.committed)
	b = binary.AppendUvarint(b, uint64(len(r.spans)))
	var prev span
	for _, s := range r.spans {
		b = binary.AppendUvarint(b, s.term-prev.term)
		b = binary.AppendUvarint(b, s.first-prev.last)
		b = binary.AppendUvarint(b, s.last-s.first)
		b, prev = binary.LittleEndian.AppendUint64(b, s.id), s
	}
	return b
}

var errMalformed = errors.New("malformed record of a log's history")

// decode parses the result of encode. It ignores trailing bytes, which a later version may add.
func decode(data []byte) (record, error) {
	c := wire.NewCursor(data)
	r := record{committed: c.Uvarint()}
	var prev span
	for range c.Count() {
		s := span{term: prev.term + c.Uvarint(), first: prev.last + c.Uvarint()}
		s.last, s.id = s.first+c.Uvarint(), c.Uint64()
		if c.Require(s.term > prev.term && s.first > prev.last && s.last >= s.first); c.Err() != nil {
			break
		}
		r.spans, prev = append(r.spans, s), s
	}
	if c.Err() != nil {
		return record{}, errMalformed
	}
	return r, nil
}
