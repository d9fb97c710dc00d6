// Package zset is the value of a Redis sorted set: members with scores, ordered by score,
// and by their bytes if the scores are equal. A small set is one piece of memory in that
// order. A large one has two tables, one by member and one by score. Which of the two it
// is follows from its history, so it is part of the state. It knows no keys, no commands
// and no replies.
package zset

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Limits say up to what size a sorted set is small: zset-max-listpack-entries, and
// zset-max-listpack-value in bytes. They are checked when it grows.
type Limits struct{ Entries, Value int }

// Set is the value of a Redis sorted set. No score is NaN. The slices that its methods
// return point into it and are valid until the next change.
type Set struct {
	kit   *dict.Kit
	small pack.Seq // member, score, member, score … in order; nil if the set is large
	n     int      // number of members if the set is small

	// The tables of a large set. byMember has a member's score as data, at the position
	// of the member's hash. byScore has the score as position and no data, except a mark
	// for a negative zero, which has the position of 0.
	byMember, byScore *dict.Table[dict.None]
	bytes             int // what the records take
}

// New returns an empty sorted set. It is small.
func New(kit *dict.Kit) *Set { return &Set{kit: kit} }

// Len is the number of members.
func (s *Set) Len() int {
	if s.byMember != nil {
		return s.byMember.Len()
	}
	return s.n
}

// Small says whether the set is small.
func (s *Set) Small() bool { return s.byMember == nil }

// Size estimates the set's memory in bytes. It is the same on every replica.
func (s *Set) Size() int { return emptySize + len(s.small) + s.bytes }

const emptySize = 128

// Lies returns where members are searched: the table of a large set, or the memory of a
// small one.
func (s *Set) Lies() (large *dict.Table[dict.None], small []byte) { return s.byMember, s.small }

// Score returns the score of a member.
func (s *Set) Score(member []byte) (score float64, ok bool) {
	if s.byMember != nil {
		r, ok := s.byMember.Get(s.kit.Position(member), member)
		if !ok {
			return 0, false
		}
		return decode(r.Data), true
	}
	_, at, ok := s.small.Find(member, 2)
	if !ok {
		return 0, false
	}
	data, _ := s.small.Next(at)
	return decode(data), true
}

// Set gives a member a score and says whether the member is new. The score must not be
// NaN. If it equals the old one nothing changes: 0 does not replace -0. A small set
// stores -0 as 0, as Redis does. member must not point into the set.
func (s *Set) Set(member []byte, score float64, limits Limits) (created bool) {
	return s.SetAt(s.Find(member), member, score, limits)
}

// Place says where a member is in a set, or that the set does not have it. It is valid
// until the next change.
type Place struct {
	Score    float64 // if the set has the member
	Found    bool
	from, to int    // in a small set: the offsets of the member and of its score
	pos      uint64 // in a large set
}

// Find looks for a member that is about to be changed. Only a writer may call it.
func (s *Set) Find(member []byte) (p Place) {
	if s.byMember == nil {
		if p.from, p.to, p.Found = s.small.Find(member, 2); p.Found {
			var data []byte
			data, p.to = s.small.Next(p.to)
			p.Score = decode(data)
		}
		return p
	}
	p.pos = s.kit.Position(member)
	if p.Found = s.kit.Seek(s.byMember, member); p.Found {
		data, _ := s.kit.Cursor.Data()
		p.Score = decode(data)
	}
	return p
}

// SetAt is Set for a member that Find has just searched.
func (s *Set) SetAt(p Place, member []byte, score float64, limits Limits) (created bool) {
	switch {
	case s.byMember != nil:
		return s.put(p.pos, member, score)
	case p.Found && p.Score == score:
		return false
	case p.Found:
		s.small = s.small.Splice(p.from, p.to)
	case s.n+1 > min(limits.Entries, pack.MostMembers) || len(member) > limits.Value || len(s.small)+smallSize(len(member)) > pack.Most:
		s.enlarge()
		return s.put(s.kit.Position(member), member, score)
	default:
		s.n++
	}
	s.insert(member, score)
	return !p.Found
}

// insert adds a new member to a small set.
func (s *Set) insert(member []byte, score float64) {
	at := 0
	for at < len(s.small) {
		m, next := s.small.Next(at)
		data := s.small[next+1 : next+1+scoreSize] // its length takes one byte
		if other := decode(data); other > score || other == score && bytes.Compare(m, member) > 0 {
			break
		}
		at = next + 1 + scoreSize
	}
	data := smallScore(score)
	s.small = s.small.Splice(at, at, member, data[:])
}

// append is insert for a member that comes after all others. It also counts the member.
func (s *Set) append(member []byte, score float64) {
	data := smallScore(score)
	s.small = s.small.Append(member, data[:])
	s.n++
}

// smallScore returns a score as small sets store it: without a negative zero. Redis's
// small sets have none, because they store whole numbers as integers.
func smallScore(score float64) [scoreSize]byte {
	if score == 0 {
		score = 0
	}
	return encode(score)
}

// smallSize is how many bytes a member of this length takes in a small set.
func smallSize(member int) int { return pack.Size(member) + pack.Size(scoreSize) }

// put gives a member of a large set a score. pos is the member's position.
func (s *Set) put(pos uint64, member []byte, score float64) (created bool) {
	c := &s.kit.Cursor
	if c.Seek(s.byMember, pos, member, nil) {
		data, _ := c.Data()
		old := decode(data)
		if old == score {
			return false
		}
		fresh := encode(score)
		c.Put(member, nil, fresh[:], nil)
		s.dropScore(member, old)
	} else {
		data := encode(score)
		c.Put(member, nil, data[:], nil)
		s.bytes += memberCost(len(member))
		created = true
	}
	s.putScore(member, score)
	return created
}

// putScore adds a member's record to byScore, which must not have one.
func (s *Set) putScore(member []byte, score float64) {
	c := &s.kit.Cursor
	c.Seek(s.byScore, order(score), member, nil)
	c.Put(member, nil, sign(score), nil)
	s.bytes += scoreCost(len(member), score)
}

// dropScore removes a member's record from byScore.
func (s *Set) dropScore(member []byte, score float64) {
	c := &s.kit.Cursor
	c.Seek(s.byScore, order(score), member, nil)
	c.Delete()
	s.bytes -= scoreCost(len(member), score)
}

// enlarge makes a small set large.
func (s *Set) enlarge() {
	small := s.small
	s.byMember, s.byScore = dict.New[dict.None](), dict.New[dict.None]()
	s.small, s.n = nil, 0
	for at := 0; at < len(small); {
		member, next := small.Next(at)
		data, next := small.Next(next)
		s.put(s.kit.Position(member), member, decode(data))
		at = next
	}
}

// Delete removes a member and says whether the set had it. A large set stays large.
func (s *Set) Delete(member []byte) bool {
	if s.byMember != nil {
		c := &s.kit.Cursor
		if !s.kit.Seek(s.byMember, member) {
			return false
		}
		data, _ := c.Data()
		score := decode(data)
		c.Delete()
		s.bytes -= memberCost(len(member))
		s.dropScore(member, score)
		return true
	}
	from, at, ok := s.small.Find(member, 2)
	if ok {
		_, to := s.small.Next(at)
		s.small = s.small.Splice(from, to)
		s.n--
	}
	return ok
}

// DeleteRange removes the members from rank from up to but not including rank to.
func (s *Set) DeleteRange(from, to int) {
	switch {
	case s.byMember != nil && to-from == s.Len(): // in constant time
		s.byMember, s.byScore, s.bytes = dict.New[dict.None](), dict.New[dict.None](), 0
		return
	case s.byMember == nil:
		a := s.offset(0, from)
		s.small = s.small.Splice(a, s.offset(a, to-from))
		s.n -= to - from
		return
	}
	var member []byte // a copy: deleting moves the table's memory
	for range to - from {
		_, r, _ := s.byScore.At(from)
		member = bigcopy.Append(member[:0], r.Key)
		s.Delete(member)
	}
}

// offset returns where a member of a small set begins: the one that is rank members after
// the one at offset at.
func (s *Set) offset(at, rank int) int {
	for range 2 * rank {
		_, at = s.small.Next(at)
	}
	return at
}

// Clone returns an equal set that may be changed without affecting the receiver. The
// receiver must not be changed any more. A small set is copied, of a large one nothing.
func (s *Set) Clone() *Set {
	c := *s
	if s.byMember != nil {
		c.byMember, c.byScore = s.byMember.Fork(), s.byScore.Fork()
	} else {
		c.small = bytes.Clone(s.small)
	}
	return &c
}

// Track has all changes from now on noted in a log that is on.
func (s *Set) Track(log *dict.Log) {
	before := *s
	before.small = log.Copy(s.small)
	s.byMember.Track(log)
	s.byScore.Track(log)
	log.Note(func() {
		*s = before
		s.small = bytes.Clone(before.small)
	})
}

// Enlarging is how much the set's Size can grow when it becomes large.
func (s *Set) Enlarging() int { return max(0, Cost(s.n, len(s.small))-len(s.small)) }

// MaxCost is how much more than an empty set one with the same members can take.
func (s *Set) MaxCost() int { return s.Size() + s.Enlarging() }

// Cost is how much more than an empty set one with this many members can take. size is
// how many bytes the members have together.
func Cost(members, size int) int {
	return members*(memberCost(0)+scoreCost(0, math.Copysign(0, -1))+2) + 2*size + size/5
}

// memberCost is the memory that a member takes in byMember.
func memberCost(n int) int { return n + scoreSize + dict.RecordCost(n, scoreSize) }

// scoreCost is the memory that a member takes in byScore.
func scoreCost(n int, score float64) int {
	data := len(sign(score))
	return n + data + dict.RecordCost(n, data)
}

// scoreSize is how many bytes a stored score takes.
const scoreSize = 8

func encode(score float64) (data [scoreSize]byte) {
	binary.LittleEndian.PutUint64(data[:], math.Float64bits(score))
	return data
}

func decode(data []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(data)) }

const signBit = 1 << 63

// order returns a number for each score that sorts as the scores do. Both zeros have the
// same.
func order(score float64) uint64 {
	bits := math.Float64bits(score)
	switch {
	case score == 0:
		return signBit
	case bits&signBit != 0:
		return ^bits
	}
	return bits | signBit
}

// negativeZero is the data of a record in byScore whose score is -0. Other records have
// no data.
var negativeZero = []byte{1}

func sign(score float64) []byte {
	if score == 0 && math.Signbit(score) {
		return negativeZero
	}
	return nil
}

// scoreOf returns the score of a record in byScore.
func scoreOf(pos uint64, data []byte) float64 {
	switch {
	case len(data) > 0:
		return math.Copysign(0, -1)
	case pos&signBit != 0:
		return math.Float64frombits(pos &^ signBit)
	}
	return math.Float64frombits(^pos)
}

// compare compares two members: the result is negative if the first one comes first.
func compare(score float64, member []byte, other float64, otherMember []byte) int {
	switch {
	case score < other:
		return -1
	case score > other:
		return 1
	}
	return bytes.Compare(member, otherMember)
}
