// Package set is the value of a Redis set. It has three forms: integers in one sorted
// row, like Redis's intset; a few members of any kind in one piece of memory, in the
// order in which they were added; and a table, in the order of the members' hashes. The
// form follows from the set's history, so it is part of the state: snapshots keep it, and
// the order of members is the same on all replicas. It knows no keys, no commands and no
// replies.
package set

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/pack"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Limits say up to what size a set keeps a form. They are checked when it grows.
type Limits struct {
	// Ints is how many members a set of integers may have: set-max-intset-entries.
	Ints int
	// Entries is how many members may be in one piece of memory, and Value how many bytes
	// each may have.
	Entries, Value int
}

// The forms of a set, which are part of the snapshot's format.
const (
	formInts   = 1
	formPacked = 2
	formLarge  = 3
)

// Set is the value of a Redis set. The slices that its methods return are valid until the
// next call.
type Set struct {
	kit    *dict.Kit
	form   uint8
	width  uint8                  // of the row of integers
	n      int                    // members of a packed set
	bytes  int                    // of a large set: what its records take
	memory []byte                 // a row of integers, or a pack.Seq of members
	large  *dict.Table[dict.None] // nil unless the set is large
}

// New returns an empty set. It has the form for integers.
func New(kit *dict.Kit) *Set { return &Set{kit: kit, form: formInts, width: 2} }

func (s *Set) ints() ints { return ints{s.memory, s.width} }

// Len is the number of members.
func (s *Set) Len() int {
	switch s.form {
	case formInts:
		return s.ints().len()
	case formPacked:
		return s.n
	}
	return s.large.Len()
}

// Ints says whether the set is a sorted row of integers.
func (s *Set) Ints() bool { return s.form == formInts }

// Small reports whether the set is in one piece of memory.
func (s *Set) Small() bool { return s.form != formLarge }

// Size estimates the set's memory in bytes. It is the same on every replica.
func (s *Set) Size() int {
	const self = 64
	return self + len(s.memory) + s.bytes
}

// Lies returns where members are searched: the table of a large set, or the piece of
// memory of a small one.
func (s *Set) Lies() (large *dict.Table[dict.None], small []byte) { return s.large, s.memory }

// Has says whether the set has a member.
func (s *Set) Has(member []byte) (ok bool) {
	switch s.form {
	case formInts:
		n, is := decimal.ParseInt(member)
		if is {
			_, ok = s.ints().search(n)
		}
	case formPacked:
		_, _, ok = pack.Seq(s.memory).Find(member, 1)
	default:
		_, ok = s.large.Get(s.kit.Position(member), member)
	}
	return ok
}

// Add adds a member and says whether it is new. member must not point into the set.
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
		s.leaveInts(limits)
		return s.Add(member, limits)
	}
	row, added := s.ints().add(n)
	s.memory, s.width = row.row, row.width
	if added && row.len() > min(limits.Ints, mostInts) {
		s.leaveInts(limits)
	}
	return added
}

func (s *Set) addToPacked(member []byte, limits Limits) (added bool) {
	if _, _, ok := pack.Seq(s.memory).Find(member, 1); ok {
		return false
	}
	if len(member) > limits.Value || s.n >= min(limits.Entries, pack.MostMembers) || len(s.memory)+pack.Size(len(member)) > pack.Most {
		s.enlarge()
		return s.put(member)
	}
	s.memory = pack.Seq(s.memory).Append(member)
	s.n++
	return true
}

// mostInts is how many integers a row may have, whatever the limit is: adding one moves
// all after it.
const mostInts = 1 << 16

// put adds a member to a large set.
func (s *Set) put(member []byte) (added bool) {
	c := &s.kit.Cursor
	if s.kit.Seek(s.large, member) {
		return false
	}
	c.Put(member, nil, nil, nil)
	s.bytes += cost(len(member))
	return true
}

// cost is the memory that a member of a large set takes.
func cost(member int) int { return member + dict.RecordCost(member, 0) }

// Mix turns a set of integers, even an empty one, into a set for members of any kind.
func (s *Set) Mix(limits Limits) {
	if s.form == formInts {
		s.leaveInts(limits)
	}
}

// leaveInts gives a set of integers another form.
func (s *Set) leaveInts(limits Limits) {
	row := s.ints()
	s.memory, s.width, s.form = nil, 0, formPacked
	if row.len() > min(limits.Entries, pack.MostMembers) {
		s.enlarge()
	}
	var text [longestInt]byte
	for i := range row.len() {
		s.Add(strconv.AppendInt(text[:0], row.at(i), 10), limits)
	}
}

// enlarge makes a packed set large.
func (s *Set) enlarge() {
	members := pack.Seq(s.memory)
	s.form, s.large, s.memory, s.n = formLarge, dict.New[dict.None](), nil, 0
	for at := 0; at < len(members); {
		var member []byte
		member, at = members.Next(at)
		s.put(member)
	}
}

// Enlarging is how much the set's Size can grow when it changes its form.
func (s *Set) Enlarging() int {
	switch s.form {
	case formInts:
		return s.ints().len() * cost(longestInt)
	case formPacked:
		return s.n*(dict.RecordCost(0, 0)+1) + len(s.memory)/10
	}
	return 0
}

// Delete removes a member and says whether the set had it. The form stays.
func (s *Set) Delete(member []byte) (ok bool) {
	switch s.form {
	case formInts:
		n, is := decimal.ParseInt(member)
		if is {
			var row ints
			row, ok = s.ints().remove(n)
			s.memory = row.row
		}
		return ok
	case formPacked:
		from, to, ok := pack.Seq(s.memory).Find(member, 1)
		if ok {
			s.memory = pack.Seq(s.memory).Splice(from, to)
			s.n--
		}
		return ok
	}
	c := &s.kit.Cursor
	if !s.kit.Seek(s.large, member) {
		return false
	}
	s.bytes -= cost(len(member))
	return c.Delete()
}

// Each calls fn for every member, in the set's order, until fn returns false.
func (s *Set) Each(fn func(member []byte) bool) {
	switch s.form {
	case formInts:
		text := make([]byte, 0, longestInt)
		for i := range s.ints().len() {
			if !fn(strconv.AppendInt(text, s.ints().at(i), 10)) {
				return
			}
		}
	case formPacked:
		members := pack.Seq(s.memory)
		for at := 0; at < len(members); {
			var member []byte
			if member, at = members.Next(at); !fn(member) {
				return
			}
		}
	default:
		s.large.Ascend(0, func(_ uint64, r dict.Record[dict.None]) bool { return fn(r.Key) })
	}
}

// Scan calls fn for about count members from a cursor on, and returns the next cursor, 0
// at the end. If the set is not large, it shows all members, as Redis does for an intset.
// A cursor means the same on every node. Members that stay in the set during the whole
// scan are seen.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte)) (next uint64) {
	if s.form != formLarge {
		s.Each(func(member []byte) bool {
			fn(member)
			return true
		})
		return 0
	}
	seen, last := 0, uint64(0)
	s.large.Ascend(cursor, func(pos uint64, r dict.Record[dict.None]) bool {
		if seen >= count && pos != last {
			next = pos
			return false
		}
		seen, last = seen+1, pos
		fn(r.Key)
		return true
	})
	return next
}

// At returns the member of a rank in the set's order. Ranks count from 0, and the set
// must have this one. With a random rank, every member is equally likely. It takes O(log
// n) at most.
func (s *Set) At(rank int) (member []byte) {
	switch s.form {
	case formInts:
		return strconv.AppendInt(nil, s.ints().at(rank), 10)
	case formPacked:
		for at := 0; rank >= 0; rank-- {
			member, at = pack.Seq(s.memory).Next(at)
		}
		return member
	}
	_, r, _ := s.large.At(rank)
	return r.Key
}

// Clear removes all members, at once.
func (s *Set) Clear() { *s = *New(s.kit) }

// Clone returns an equal set that may be changed without affecting the receiver. The
// receiver must not be changed any more. Of a large set nothing is copied.
func (s *Set) Clone() *Set {
	c := *s
	if s.form == formLarge {
		c.large = s.large.Fork()
	} else {
		c.memory = bytes.Clone(s.memory)
	}
	return &c
}

// Track has all changes from now on noted in a log that is on.
func (s *Set) Track(log *dict.Log) {
	before := *s
	before.memory = log.Copy(s.memory)
	s.large.Track(log)
	log.Note(func() {
		*s = before
		s.memory = bytes.Clone(before.memory)
	})
}
