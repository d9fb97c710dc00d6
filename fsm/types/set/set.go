// Package set implements the Redis set type. It has three forms: a sorted integer array like
// Redis's intset, a packed sequence in insertion order, and a table in hash order. The form depends
// on history, so it is replicated state: snapshots preserve it, and all replicas order members
// alike. A set only moves to a larger form, except when SPOP rebuilds the remainder.
package set

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Limits bound the small forms. They are checked when a set grows.
type Limits struct {
	// Ints is the maximum size of an intset (set-max-intset-entries).
	Ints int
	// Entries and Value limit the member count and member length of a packed set.
	Entries, Value int
}

// Set forms. The values are stored in snapshots.
const (
	formInts   = 1
	formPacked = 2
	formLarge  = 3
)

// Set is a Redis set. Slices returned by its methods are valid until the next call.
type Set struct {
	ws    *dict.Workspace
	form  uint8
	width uint8       // integer width of an intset
	n     int         // member count of a packed set
	bytes int         // memory of the records of a large set
	small []byte      // the intset array or the pack.Seq
	large *dict.Table // nil unless the set is large
}

// New returns an empty intset.
func New(ws *dict.Workspace) *Set { return &Set{ws: ws, form: formInts, width: 2} }

func (s *Set) ints() ints { return ints{s.small, s.width} }

// Len returns the number of members.
func (s *Set) Len() int {
	switch s.form {
	case formInts:
		return s.ints().len()
	case formPacked:
		return s.n
	}
	return s.large.Len()
}

// Ints reports whether the set is an intset.
func (s *Set) Ints() bool { return s.form == formInts }

// Small reports whether the set is an intset or packed.
func (s *Set) Small() bool { return s.form != formLarge }

// Size estimates the set's memory in bytes. It is the same on every replica.
func (s *Set) Size() int {
	const headerSize = 64
	return headerSize + len(s.small) + s.bytes
}

// Has reports whether the set contains member.
func (s *Set) Has(member []byte) (ok bool) {
	switch s.form {
	case formInts:
		n, is := decimal.ParseInt(member)
		if is {
			_, ok = s.ints().search(n)
		}
	case formPacked:
		_, _, ok = pack.Seq(s.small).Find(member, 1)
	default:
		_, ok = s.large.Get(s.ws.Position(member), member)
	}
	return ok
}

// Add adds member and reports whether it is new. member must not alias the set.
func (s *Set) Add(member []byte, limits Limits) (added bool) {
	switch s.form {
	case formInts:
		return s.addToInts(member, limits)
	case formPacked:
		return s.addToPacked(member, limits)
	}
	return s.put(member)
}

func (s *Set) addToInts(member []byte, limits Limits) (added bool) {
	n, ok := decimal.ParseInt(member)
	if !ok {
		s.convertFromIntset(limits)
		return s.Add(member, limits)
	}
	row, added := s.ints().add(n)
	s.small, s.width = row.data, row.width
	if added && row.len() > min(limits.Ints, maxInts) {
		s.convertFromIntset(limits)
	}
	return added
}

func (s *Set) addToPacked(member []byte, limits Limits) (added bool) {
	if _, _, ok := pack.Seq(s.small).Find(member, 1); ok {
		return false
	}
	if len(member) > limits.Value || s.n >= min(limits.Entries, pack.MaxMembers) || len(s.small)+pack.Size(len(member)) > pack.MaxBytes {
		s.convertToLarge()
		return s.put(member)
	}
	s.small = pack.Seq(s.small).Append(member)
	s.n++
	return true
}

// maxInts caps the members of an intset regardless of its configured limit, because inserts take
// linear time.
const maxInts = 1 << 16

// put adds a member to a large set.
func (s *Set) put(member []byte) (added bool) {
	c := &s.ws.Cursor
	if s.ws.Seek(s.large, member) {
		return false
	}
	c.Put(member, nil, nil, nil)
	s.bytes += cost(len(member))
	return true
}

// cost returns the memory used by a member of a large set.
func cost(member int) int { return member + dict.RecordCost(member, 0) }

// Mix converts an intset, even an empty one, to a form that accepts any member.
func (s *Set) Mix(limits Limits) {
	if s.form == formInts {
		s.convertFromIntset(limits)
	}
}

// convertFromIntset converts an intset to the packed or large form.
func (s *Set) convertFromIntset(limits Limits) {
	row := s.ints()
	s.small, s.width, s.form = nil, 0, formPacked
	if row.len() > min(limits.Entries, pack.MaxMembers) {
		s.convertToLarge()
	}
	var text [maxIntLen]byte
	for i := range row.len() {
		s.Add(strconv.AppendInt(text[:0], row.at(i), 10), limits)
	}
}

// convertToLarge converts a packed set to the large form.
func (s *Set) convertToLarge() {
	members := pack.Seq(s.small)
	s.form, s.large, s.small, s.n = formLarge, dict.New(), nil, 0
	for at := 0; at < len(members); {
		var member []byte
		member, at = members.Next(at)
		s.put(member)
	}
}

// ConversionGrowth bounds the increase in Size from changing form.
func (s *Set) ConversionGrowth() int {
	switch s.form {
	case formInts:
		return s.ints().len() * cost(maxIntLen)
	case formPacked:
		return s.n*(dict.RecordCost(0, 0)+1) + len(s.small)/10
	}
	return 0
}

// Delete removes member and reports whether it was present. The form does not change.
func (s *Set) Delete(member []byte) (ok bool) {
	switch s.form {
	case formInts:
		n, is := decimal.ParseInt(member)
		if is {
			var row ints
			row, ok = s.ints().remove(n)
			s.small = row.data
		}
		return ok
	case formPacked:
		from, to, ok := pack.Seq(s.small).Find(member, 1)
		if ok {
			s.small = pack.Seq(s.small).Splice(from, to)
			s.n--
		}
		return ok
	}
	c := &s.ws.Cursor
	if !s.ws.Seek(s.large, member) {
		return false
	}
	s.bytes -= cost(len(member))
	return c.Delete()
}

// Each calls fn for every member, in the set's order, until fn returns false.
func (s *Set) Each(fn func(member []byte) bool) {
	switch s.form {
	case formInts:
		text := make([]byte, 0, maxIntLen)
		for i := range s.ints().len() {
			if !fn(strconv.AppendInt(text, s.ints().at(i), 10)) {
				return
			}
		}
	case formPacked:
		members := pack.Seq(s.small)
		for at := 0; at < len(members); {
			var member []byte
			if member, at = members.Next(at); !fn(member) {
				return
			}
		}
	default:
		s.large.Ascend(0, func(_ uint64, r dict.Record) bool { return fn(r.Key) })
	}
}

// Scan calls fn for about count members starting at cursor and returns the next cursor, or 0 when
// done. A small set is returned in one call, as in Redis. Cursors are valid on every node. A member
// that exists throughout the scan is always returned.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte)) (next uint64) {
	if s.form != formLarge {
		s.Each(func(member []byte) bool {
			fn(member)
			return true
		})
		return 0
	}
	return s.large.Scan(cursor, count, func(r dict.Record) { fn(r.Key) })
}

// At returns the member with the given zero-based rank, which must be in range.
func (s *Set) At(rank int) (member []byte) {
	switch s.form {
	case formInts:
		return strconv.AppendInt(nil, s.ints().at(rank), 10)
	case formPacked:
		for at := 0; rank >= 0; rank-- {
			member, at = pack.Seq(s.small).Next(at)
		}
		return member
	}
	_, r, _ := s.large.At(rank)
	return r.Key
}

// Clear removes all members in constant time.
func (s *Set) Clear() { *s = *New(s.ws) }

// clone returns a writable copy. s must not be modified afterwards. A large set is cloned in
// constant time.
func (s *Set) clone() *Set {
	c := *s
	if s.form == formLarge {
		c.large = s.large.Fork()
	} else {
		c.small = bytes.Clone(s.small)
	}
	return &c
}

// Track records all further changes in log, which must be active.
func (s *Set) Track(log *dict.UndoLog) {
	before := *s
	before.small = log.Copy(s.small)
	s.large.Track(log)
	log.OnUndo(func() {
		*s = before
		s.small = bytes.Clone(before.small)
	})
}
