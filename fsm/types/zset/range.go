package zset

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Rank returns a member's zero-based rank and its score.
func (s *Set) Rank(member []byte) (rank int, score float64, ok bool) {
	if s.byMember != nil {
		if score, ok = s.Score(member); !ok {
			return 0, 0, false
		}
		rank, _ = s.byScore.Rank(sortableScore(score), member)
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

// At returns the member with the given zero-based rank and its score.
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
	score, _ = s.scoreAt(next)
	return member, score, true
}

// Each calls fn for every member, in order, until fn returns false.
func (s *Set) Each(fn func(member []byte, score float64) bool) { s.Ascend(0, s.Len(), fn) }

// Ascend calls fn in order for the members with ranks in [from, to), until fn returns false.
func (s *Set) Ascend(from, to int, fn func(member []byte, score float64) bool) {
	from, to = max(from, 0), min(to, s.Len())
	if from >= to {
		return
	}
	if s.byMember != nil {
		n := to - from
		s.byScore.AscendAt(from, func(pos uint64, r dict.Record) bool {
			n--
			return fn(r.Key, scoreOf(pos, r.Data)) && n > 0
		})
		return
	}
	at := s.offset(0, from)
	for range to - from {
		member, next := s.small.Next(at)
		score, next := s.scoreAt(next)
		if at = next; !fn(member, score) {
			return
		}
	}
}

// Descend is like Ascend in descending order.
func (s *Set) Descend(from, to int, fn func(member []byte, score float64) bool) {
	from, to = max(from, 0), min(to, s.Len())
	if from >= to {
		return
	}
	if s.byMember != nil {
		n := to - from
		s.byScore.DescendAt(to-1, func(pos uint64, r dict.Record) bool {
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
		if score, _ := s.scoreAt(next); !fn(member, score) {
			return
		}
	}
}

// Bound is one end of a score range. Open excludes Score itself.
type Bound struct {
	Score float64
	Open  bool
}

// Between returns the half-open rank range [from, to) of the members with scores between two
// bounds.
func (s *Set) Between(low, high Bound) (from, to int) {
	from, to = s.countBelow(low.Score, low.Open), s.countBelow(high.Score, !high.Open)
	return from, max(from, to)
}

// countBelow returns the number of members whose score is less than score, or also equal if orEqual is
// set.
func (s *Set) countBelow(score float64, orEqual bool) (n int) {
	if s.byMember != nil {
		end := sortableScore(score)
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

// Scan calls fn for about count members starting at cursor and returns the next cursor, or 0 when
// done. A small set is returned in one call, as in Redis. Cursors are valid on every node. A member
// that exists throughout the scan is always returned.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte, score float64)) (next uint64) {
	if s.byMember == nil {
		s.Each(func(member []byte, score float64) bool {
			fn(member, score)
			return true
		})
		return 0
	}
	return s.byMember.Scan(cursor, count, func(r dict.Record) { fn(r.Key, decode(r.Data)) })
}
