package zset

import (
	"bytes"
)

// LexBound is one end of a lexicographic range. Edge is -1 for "-", 1 for "+", and 0 for a bound at
// Member. Open excludes Member itself.
type LexBound struct {
	Edge   int
	Member []byte
	Open   bool
}

func (b *LexBound) compare(c *LexBound) int {
	if b.Edge != c.Edge {
		return b.Edge - c.Edge
	}
	if b.Edge != 0 {
		return 0
	}
	return bytes.Compare(b.Member, c.Member)
}

// allowsAsMin reports whether member satisfies b as a lower bound.
func (b *LexBound) allowsAsMin(member []byte) bool {
	if b.Edge != 0 {
		return b.Edge < 0
	}
	c := bytes.Compare(member, b.Member)
	return c > 0 || c == 0 && !b.Open
}

// allowsAsMax reports whether member satisfies b as an upper bound.
func (b *LexBound) allowsAsMax(member []byte) bool {
	if b.Edge != 0 {
		return b.Edge > 0
	}
	c := bytes.Compare(member, b.Member)
	return c < 0 || c == 0 && !b.Open
}

// BetweenLexBefore4 is BetweenLex for cluster versions below 4. If scores differ, a large set
// locates the bounds among the members with the lowest score. The behavior must not change, because
// old log entries depend on it.
func (s *Set) BetweenLexBefore4(low, high *LexBound, reverse bool) (from, to int) {
	if emptyRange(low, high) || s.Len() == 0 {
		return 0, 0
	}
	if s.byMember != nil {
		from, to = s.lexRank(low, low.Open), s.lexRank(high, !high.Open)
		return from, max(from, to)
	}
	return s.scanLex(low, high, reverse)
}

// lexRank returns the number of members that sort before b. If inclusive is set, a member equal to
// b counts too.
func (s *Set) lexRank(b *LexBound, inclusive bool) int {
	switch {
	case b.Edge < 0:
		return 0
	case b.Edge > 0:
		return s.byScore.Len()
	}
	pos, _, _ := s.byScore.Min()
	rank, found := s.byScore.Rank(pos, b.Member)
	if found && inclusive {
		rank++
	}
	return rank
}

// scanLex is BetweenLexBefore4 for a small set. Source: redis/src/t_zset.c:zzlFirstInLexRange,
// zzlLastInLexRange.
func (s *Set) scanLex(low, high *LexBound, reverse bool) (from, to int) {
	first, _, _ := s.At(0)
	last, _, _ := s.At(s.n - 1)
	if !low.allowsAsMin(last) || !high.allowsAsMax(first) {
		return 0, 0
	}
	if reverse {
		to, from = s.n, s.n
		s.Descend(0, s.n, func(m []byte, _ float64) bool {
			switch {
			case from == to && !high.allowsAsMax(m):
				to, from = to-1, from-1
				return true
			case !low.allowsAsMin(m):
				return false
			}
			from--
			return true
		})
		return from, to
	}
	s.Each(func(m []byte, _ float64) bool {
		switch {
		case from == to && !low.allowsAsMin(m):
			from, to = from+1, to+1
			return true
		case !high.allowsAsMax(m):
			return false
		}
		to++
		return true
	})
	return from, to
}

// LexWalk holds the direction and limits of a lexicographic range query.
type LexWalk struct {
	Reverse bool
	// Skip is the number of members to skip and Limit the number to return. A negative Limit means
	// no limit.
	Skip, Limit int
}

// BetweenLex returns the half-open rank range [from, to) of the members between two lexicographic
// bounds.
//
// The query is well defined only if all scores are equal. Otherwise it mimics Redis: it starts at a
// member inside the range whose predecessor is outside, skips members without checking them, and
// stops at the next member outside the range. If there are several such starting points, a small
// set uses the first. In a large set Redis's choice depends on its random skip list levels, and
// ours on a binary search. Source: redis/src/t_zset.c:genericZrangebylexCommand.
func (s *Set) BetweenLex(low, high *LexBound, w LexWalk) (from, to int) {
	if emptyRange(low, high) || s.Len() == 0 || w.Skip < 0 {
		return 0, 0
	}
	if s.byMember != nil && s.equalScores() {
		from, to = s.lexRank(low, low.Open), s.lexRank(high, !high.Open)
		return w.cut(from, max(from, to))
	}
	start, ok := s.lexStart(low, high, w.Reverse)
	if !ok {
		return 0, 0
	}
	n := 0
	count := func(inside func([]byte) bool) func([]byte, float64) bool {
		return func(m []byte, _ float64) bool {
			if n == w.Limit || !inside(m) {
				return false
			}
			n++
			return true
		}
	}
	if w.Reverse {
		to = max(start-w.Skip+1, 0)
		s.Descend(0, to, count(low.allowsAsMin))
		return to - n, to
	}
	from = min(start+w.Skip, s.Len())
	s.Ascend(from, s.Len(), count(high.allowsAsMax))
	return from, from + n
}

// cut applies Skip and Limit to a rank range.
func (w *LexWalk) cut(from, to int) (int, int) {
	n := to - from - w.Skip
	if n <= 0 {
		return from, from
	}
	if w.Limit >= 0 {
		n = min(n, w.Limit)
	}
	if w.Reverse {
		return to - w.Skip - n, to - w.Skip
	}
	return from + w.Skip, from + w.Skip + n
}

// CountLex returns the number of members between two bounds. For a large set it is computed from
// the ranks of the first and last. Source: redis/src/t_zset.c:zlexcountCommand.
func (s *Set) CountLex(low, high *LexBound) int {
	if s.byMember == nil || emptyRange(low, high) || s.equalScores() {
		from, to := s.BetweenLex(low, high, LexWalk{Limit: -1})
		return to - from
	}
	first, ok := s.lexStart(low, high, false)
	if !ok {
		return 0
	}
	last, ok := s.lexStart(low, high, true)
	if !ok {
		last = s.Len() - 1
	}
	return max(last-first+1, 0)
}

// RemovedByLex returns the rank range that ZREMRANGEBYLEX removes. For a large set, Redis makes
// fewer checks here than for ZRANGEBYLEX. Source: redis/src/t_zset.c:zslDeleteRangeByLex.
func (s *Set) RemovedByLex(low, high *LexBound) (from, to int) {
	if s.byMember == nil || s.equalScores() {
		return s.BetweenLex(low, high, LexWalk{Limit: -1})
	}
	from = s.partitionPoint(func(m []byte) bool { return !low.allowsAsMin(m) })
	to = from
	s.Ascend(from, s.Len(), func(m []byte, _ float64) bool {
		if high.allowsAsMax(m) {
			to++
			return true
		}
		return false
	})
	return from, to
}

// emptyRange reports whether the bounds exclude every possible member.
func emptyRange(low, high *LexBound) bool {
	c := low.compare(high)
	return c > 0 || c == 0 && (low.Open || high.Open)
}

// equalScores reports whether all members have the same score.
func (s *Set) equalScores() bool {
	_, lowest, _ := s.At(0)
	_, highest, _ := s.At(s.Len() - 1)
	return lowest == highest
}

// lexStart returns the rank at which a range query starts. Source:
// redis/src/t_zset.c:zzlFirstInLexRange, zslFirstInLexRange and related functions.
func (s *Set) lexStart(low, high *LexBound, reverse bool) (rank int, ok bool) {
	first, _, _ := s.At(0)
	belowHigh := high.allowsAsMax(first)
	last, _, _ := s.At(s.Len() - 1)
	if !belowHigh || !low.allowsAsMin(last) {
		return 0, false
	}
	switch {
	case s.byMember == nil:
		rank = s.nearest(low, high, reverse)
	case reverse:
		rank = s.partitionPoint(high.allowsAsMax) - 1
	default:
		rank = s.partitionPoint(func(m []byte) bool { return !low.allowsAsMin(m) })
	}
	m, _, ok := s.At(rank)
	return rank, ok && low.allowsAsMin(m) && high.allowsAsMax(m)
}

// partitionPoint binary-searches for a rank at which the predicate changes from true to false. It
// returns 0 if no member satisfies the predicate and Len if all do.
func (s *Set) partitionPoint(passed func(member []byte) bool) int {
	lo, hi := 0, s.Len()
	for lo < hi {
		mid := lo + (hi-lo)/2
		if m, _, _ := s.At(mid); passed(m) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// nearest returns the rank of the first member of a small set that satisfies low or, if reverse is
// set, of the last that satisfies high.
func (s *Set) nearest(low, high *LexBound, reverse bool) (rank int) {
	if reverse {
		rank = s.n - 1
		s.Descend(0, s.n, func(m []byte, _ float64) bool {
			if high.allowsAsMax(m) {
				return false
			}
			rank--
			return true
		})
		return rank
	}
	s.Each(func(m []byte, _ float64) bool {
		if low.allowsAsMin(m) {
			return false
		}
		rank++
		return true
	})
	return rank
}
