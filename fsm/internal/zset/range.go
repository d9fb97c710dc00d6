package zset

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// Rank returns a member's rank, counted from 0, and its score.
func (s *Set) Rank(member []byte) (rank int, score float64, ok bool) {
	if s.byMember != nil {
		if score, ok = s.Score(member); !ok {
			return 0, 0, false
		}
		rank, _ = s.byScore.Rank(order(score), member)
		return rank, score, true
	}
	s.Each(func(m []byte, f float64) bool {
		if bytes.Equal(m, member) {
			score, ok = f, true
			return false
		}
		rank++
		return true
	})
	return rank, score, ok
}

// At returns the member with this rank, counted from 0, and its score.
func (s *Set) At(rank int) (member []byte, score float64, ok bool) {
	if s.byMember != nil {
		pos, r, ok := s.byScore.At(rank)
		if !ok {
			return nil, 0, false
		}
		return r.Key, scoreOf(pos, r.Data), true
	}
	if rank < 0 || rank >= s.n {
		return nil, 0, false
	}
	member, next := s.small.Next(s.offset(0, rank))
	data, _ := s.small.Next(next)
	return member, decode(data), true
}

// Each calls fn for every member, in order, until fn returns false.
func (s *Set) Each(fn func(member []byte, score float64) bool) { s.Ascend(0, s.Len(), fn) }

// Ascend calls fn for the members from rank from up to but not including rank to, in
// order, until fn returns false.
func (s *Set) Ascend(from, to int, fn func(member []byte, score float64) bool) {
	from, to = max(from, 0), min(to, s.Len())
	if from >= to {
		return
	}
	if s.byMember != nil {
		n := to - from
		s.byScore.AscendAt(from, func(pos uint64, r dict.Record[dict.None]) bool {
			n--
			return fn(r.Key, scoreOf(pos, r.Data)) && n > 0
		})
		return
	}
	at := s.offset(0, from)
	for range to - from {
		var member, data []byte
		member, at = s.small.Next(at)
		data, at = s.small.Next(at)
		if !fn(member, decode(data)) {
			return
		}
	}
}

// Descend is Ascend in reverse: it begins with the member before to and ends with the one
// at from.
func (s *Set) Descend(from, to int, fn func(member []byte, score float64) bool) {
	from, to = max(from, 0), min(to, s.Len())
	if from >= to {
		return
	}
	if s.byMember != nil {
		n := to - from
		s.byScore.DescendAt(to-1, func(pos uint64, r dict.Record[dict.None]) bool {
			n--
			return fn(r.Key, scoreOf(pos, r.Data)) && n > 0
		})
		return
	}
	var few [128]int
	starts := few[:0]
	for at, n := s.offset(0, from), to-from; n > 0; n-- {
		starts = append(starts, at)
		at = s.offset(at, 1)
	}
	for i := len(starts) - 1; i >= 0; i-- {
		member, next := s.small.Next(starts[i])
		data, _ := s.small.Next(next)
		if !fn(member, decode(data)) {
			return
		}
	}
}

// Bound is an end of a range of scores. Open means that the score itself is outside the
// range.
type Bound struct {
	Score float64
	Open  bool
}

// Between returns the ranks of the members with scores between two bounds: from up to but
// not including to. Both are equal if there are none.
func (s *Set) Between(low, high Bound) (from, to int) {
	from, to = s.below(low.Score, low.Open), s.below(high.Score, !high.Open)
	return from, max(from, to)
}

// below is the number of members with a lower score, or if orEqual is set, with a lower
// or equal one.
func (s *Set) below(score float64, orEqual bool) (n int) {
	if s.byMember != nil {
		end := order(score)
		if orEqual {
			end++
		}
		return s.byScore.CountRange(0, end)
	}
	s.Each(func(_ []byte, f float64) bool {
		if f > score || f == score && !orEqual {
			return false
		}
		n++
		return true
	})
	return n
}

// Scan calls fn for about count members from a cursor on, and returns the next cursor, 0
// at the end. If the set is small, it shows all members, as Redis does. A cursor means
// the same on every node. Members that stay in the set during the whole scan are seen.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte, score float64)) (next uint64) {
	if s.byMember == nil {
		s.Each(func(member []byte, score float64) bool {
			fn(member, score)
			return true
		})
		return 0
	}
	seen, last := 0, uint64(0)
	s.byMember.Ascend(cursor, func(pos uint64, r dict.Record[dict.None]) bool {
		if seen >= count && pos != last {
			next = pos
			return false
		}
		seen, last = seen+1, pos
		fn(r.Key, decode(r.Data))
		return true
	})
	return next
}
