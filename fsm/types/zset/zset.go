// Package zset implements the Redis sorted set type. Members are ordered by score, then bytewise. A
// small set is a packed sequence in that order; a large set has two tables, indexed by member and
// by score. The encoding depends on history, so it is replicated state. The geo commands are
// here too, because they store positions as scores. See DESIGN.md.
package zset

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Limits bound a small sorted set: zset-max-listpack-entries, and zset-max-listpack-value in bytes.
// They are checked when the set grows.
type Limits struct{ Entries, Value int }

// Set is a Redis sorted set. Scores are never NaN. Slices returned by its methods alias its storage
// and are valid until the next write.
type Set struct {
	ws    *dict.Workspace
	small pack.Seq // alternating members and scores, in order; nil if the set is large
	n     int      // number of members if the set is small

	// The tables of a large set. byMember maps the member's hash to its score. byScore uses the
	// score as the position and has no data, except for a marker that distinguishes -0 from 0.
	byMember, byScore *dict.Table
	bytes             int // memory of the records; in a small set, see small.go
}

// New returns an empty small sorted set.
func New(ws *dict.Workspace) *Set { return &Set{ws: ws} }

// Len returns the number of members.
func (s *Set) Len() int {
	if s.byMember != nil {
		return s.byMember.Len()
	}
	return s.n
}

// Small reports whether the set uses the packed encoding.
func (s *Set) Small() bool { return s.byMember == nil }

// Size estimates the set's memory in bytes. It is the same on every replica.
func (s *Set) Size() int { return emptySize + len(s.small) + s.bytes }

const emptySize = 128

// Score returns the score of a member.
func (s *Set) Score(member []byte) (score float64, ok bool) {
	if s.byMember != nil {
		r, ok := s.byMember.Get(s.ws.Position(member), member)
		if !ok {
			return 0, false
		}
		return decode(r.Data), true
	}
	_, at, ok := s.small.Find(member, 2)
	if !ok {
		return 0, false
	}
	score, _ = s.scoreAt(at)
	return score, true
}

// Set sets a member's score and reports whether the member is new. The score must not be NaN, and
// member must not alias the set. An equal score is a no-op, so 0 does not replace -0. A small set
// stores -0 as 0, as Redis does.
func (s *Set) Set(member []byte, score float64, limits Limits) (created bool) {
	return s.SetAt(s.Find(member), member, score, limits)
}

// Location is the result of Find. It is valid until the next write.
type Location struct {
	Score float64 // valid if Found
	Found bool
	from  int    // small set: offset of the member
	pos   uint64 // large set: table position
}

// Find locates a member that is about to be modified. Only the writer may call it.
func (s *Set) Find(member []byte) (p Location) {
	if s.byMember == nil {
		var at int
		if p.from, at, p.Found = s.small.Find(member, 2); p.Found {
			p.Score, _ = s.scoreAt(at)
		}
		return p
	}
	p.Found = s.ws.Seek(s.byMember, member)
	if p.pos = s.ws.Cursor.Pos(); p.Found {
		data, _ := s.ws.Cursor.Data()
		p.Score = decode(data)
	}
	return p
}

// SetAt is like Set but reuses the result of Find.
func (s *Set) SetAt(p Location, member []byte, score float64, limits Limits) (created bool) {
	switch {
	case s.byMember != nil:
		return s.put(p.pos, member, score)
	case p.Found && p.Score == score:
		return false
	case p.Found:
		s.cut(p.from, 1)
	case s.n+1 > min(limits.Entries, pack.MaxMembers) || len(member) > limits.Value || s.fullSize()+smallSize(len(member)) > pack.MaxBytes:
		s.convertToLarge()
		return s.put(s.ws.Position(member), member, score)
	}
	s.insert(member, score)
	return !p.Found
}

// put sets a member's score in a large set. pos is the member's position.
func (s *Set) put(pos uint64, member []byte, score float64) (created bool) {
	c := &s.ws.Cursor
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

// putScore adds a member to byScore, which must not contain it.
func (s *Set) putScore(member []byte, score float64) {
	s.ws.SeekAt(s.byScore, sortableScore(score), member)
	s.ws.Cursor.Put(member, nil, sign(score), nil)
	s.bytes += scoreCost(len(member), score)
}

// dropScore removes a member's record from byScore.
func (s *Set) dropScore(member []byte, score float64) {
	s.ws.SeekAt(s.byScore, sortableScore(score), member)
	s.ws.Cursor.Delete()
	s.bytes -= scoreCost(len(member), score)
}

// convertToLarge converts a small set to the large encoding.
func (s *Set) convertToLarge() {
	old := Set{small: s.small}
	s.byMember, s.byScore = dict.New(), dict.New()
	s.small, s.n, s.bytes = nil, 0, 0
	for at := 0; at < len(old.small); {
		member, next := old.small.Next(at)
		score, next := old.scoreAt(next)
		s.put(s.ws.Position(member), member, score)
		at = next
	}
}

// Delete removes member and reports whether it was present. A large set stays large.
func (s *Set) Delete(member []byte) bool {
	if s.byMember != nil {
		c := &s.ws.Cursor
		if !s.ws.Seek(s.byMember, member) {
			return false
		}
		data, _ := c.Data()
		score := decode(data)
		c.Delete()
		s.bytes -= memberCost(len(member))
		s.dropScore(member, score)
		return true
	}
	from, _, ok := s.small.Find(member, 2)
	if ok {
		s.cut(from, 1)
	}
	return ok
}

// DeleteRange removes the members with ranks in [from, to).
func (s *Set) DeleteRange(from, to int) {
	switch {
	case s.byMember != nil && to-from == s.Len(): // in constant time
		s.byMember, s.byScore, s.bytes = dict.New(), dict.New(), 0
		return
	case s.byMember == nil:
		s.cut(s.offset(0, from), to-from)
		return
	}
	var member []byte // copy, because Delete moves the table's bytes
	for range to - from {
		_, r, _ := s.byScore.At(from)
		member = bigcopy.Append(member[:0], r.Key)
		s.Delete(member)
	}
}

// clone returns a writable copy. s must not be modified afterwards. A large set is cloned in
// constant time.
func (s *Set) clone() *Set {
	c := *s
	if s.byMember != nil {
		c.byMember, c.byScore = s.byMember.Fork(), s.byScore.Fork()
	} else {
		c.small = bytes.Clone(s.small)
	}
	return &c
}

// Track records all further changes in log, which must be active.
func (s *Set) Track(log *dict.UndoLog) {
	before := *s
	before.small = log.Copy(s.small)
	s.byMember.Track(log)
	s.byScore.Track(log)
	log.OnUndo(func() {
		*s = before
		s.small = bytes.Clone(before.small)
	})
}

// ConversionGrowth bounds the increase in Size from converting to the large encoding.
func (s *Set) ConversionGrowth() int {
	if !s.Small() {
		return 0
	}
	return max(0, Cost(s.n, s.fullSize())-s.fullSize())
}

// MaxCost bounds the memory of any sorted set with the same members.
func (s *Set) MaxCost() int { return s.Size() + s.ConversionGrowth() }

// Cost bounds the memory used by the given number of members, whose lengths add up to size.
func Cost(members, size int) int {
	return members*(memberCost(0)+scoreCost(0, math.Copysign(0, -1))+2) + 2*size + size/5
}

// memberCost returns a member's memory in byMember.
func memberCost(n int) int { return n + scoreSize + dict.RecordCost(n, scoreSize) }

// scoreCost returns a member's memory in byScore.
func scoreCost(n int, score float64) int {
	data := len(sign(score))
	return n + data + dict.RecordCost(n, data)
}

const scoreSize = 8

func encode(score float64) (data [scoreSize]byte) {
	binary.LittleEndian.PutUint64(data[:], math.Float64bits(score))
	return data
}

func decode(data []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(data)) }

const signBit = 1 << 63

// sortableScore maps a score to a uint64 with the same ordering. 0 and -0 map to the same value.
func sortableScore(score float64) uint64 {
	bits := math.Float64bits(score)
	switch {
	case score == 0:
		return signBit
	case bits&signBit != 0:
		return ^bits
	}
	return bits | signBit
}

// negativeZero is the data of a byScore record whose score is -0. Other records have no data.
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

// compare orders members by score, then bytewise.
func compare(score float64, member []byte, other float64, otherMember []byte) int {
	switch {
	case score < other:
		return -1
	case score > other:
		return 1
	}
	return bytes.Compare(member, otherMember)
}
