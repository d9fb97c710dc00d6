package zset

import "bytes"

// LexBound is an end of a range of members. Edge is -1 before all members, 1 after all
// members, and 0 at Member. Open means that Member itself is outside the range.
type LexBound struct {
	Edge   int
	Member []byte
	Open   bool
}

// compare compares the members of two bounds.
func (b *LexBound) compare(c *LexBound) int {
	if b.Edge != c.Edge {
		return b.Edge - c.Edge
	}
	if b.Edge != 0 {
		return 0
	}
	return bytes.Compare(b.Member, c.Member)
}

// above says whether a member is inside a range that begins at this bound.
func (b *LexBound) above(member []byte) bool {
	if b.Edge != 0 {
		return b.Edge < 0
	}
	c := bytes.Compare(member, b.Member)
	return c > 0 || c == 0 && !b.Open
}

// below says whether a member is inside a range that ends at this bound.
func (b *LexBound) below(member []byte) bool {
	if b.Edge != 0 {
		return b.Edge > 0
	}
	c := bytes.Compare(member, b.Member)
	return c < 0 || c == 0 && !b.Open
}

// BetweenLexBefore4 returns the ranks of the members between two bounds as clusters below
// version 4 do. If not all scores are the same, a large set counts from the members with
// the lowest score. It must stay, because what such clusters store depends on it.
func (s *Set) BetweenLexBefore4(low, high *LexBound, reverse bool) (from, to int) {
	if c := low.compare(high); c > 0 || c == 0 && (low.Open || high.Open) || s.Len() == 0 {
		return 0, 0
	}
	if s.byMember != nil {
		from, to = s.lexRank(low, low.Open), s.lexRank(high, !high.Open)
		return from, max(from, to)
	}
	return s.scanLex(low, high, reverse)
}

// lexRank is the number of members before a bound. With next, a member that equals the
// bound counts too.
func (s *Set) lexRank(b *LexBound, next bool) int {
	switch {
	case b.Edge < 0:
		return 0
	case b.Edge > 0:
		return s.byScore.Len()
	}
	pos, _, _ := s.byScore.Min()
	rank, found := s.byScore.Rank(pos, b.Member)
	if found && next {
		rank++
	}
	return rank
}

// scanLex is BetweenLex for a small set. Source: redis/src/t_zset.c:zzlFirstInLexRange,
// zzlLastInLexRange.
func (s *Set) scanLex(low, high *LexBound, reverse bool) (from, to int) {
	first, _, _ := s.At(0)
	last, _, _ := s.At(s.n - 1)
	if !low.above(last) || !high.below(first) {
		return 0, 0
	}
	if reverse {
		to, from = s.n, s.n
		s.Descend(0, s.n, func(m []byte, _ float64) bool {
			switch {
			case from == to && !high.below(m):
				to, from = to-1, from-1
				return true
			case !low.above(m):
				return false
			}
			from--
			return true
		})
		return from, to
	}
	s.Each(func(m []byte, _ float64) bool {
		switch {
		case from == to && !low.above(m):
			from, to = from+1, to+1
			return true
		case !high.below(m):
			return false
		}
		to++
		return true
	})
	return from, to
}

// LexWalk says how to walk the members between two bounds.
type LexWalk struct {
	Reverse bool
	// Skip is how many members to skip first, and Most how many to return after that. A
	// negative Most means all.
	Skip, Most int
}

// BetweenLex returns the ranks of the members between two bounds, by their bytes: from up
// to but not including to. Both are equal if there are none. This makes sense only if all
// scores are the same. If they are not, the result is Redis's: it begins with a member
// inside the range that comes after one outside, and ends before the next one outside.
// Skipped members may be anywhere. There can be several such places if the members do not
// rise with the scores. Then a small set takes the first one. In a large set Redis's
// random levels decide; here it is a binary search. Source:
// redis/src/t_zset.c:genericZrangebylexCommand.
func (s *Set) BetweenLex(low, high *LexBound, w LexWalk) (from, to int) {
	if none(low, high) || s.Len() == 0 || w.Skip < 0 {
		return 0, 0
	}
	if s.byMember != nil && s.evenScores() {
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
			if n == w.Most || !inside(m) {
				return false
			}
			n++
			return true
		}
	}
	if w.Reverse {
		to = max(start-w.Skip+1, 0)
		s.Descend(0, to, count(low.above))
		return to - n, to
	}
	from = min(start+w.Skip, s.Len())
	s.Ascend(from, s.Len(), count(high.below))
	return from, from + n
}

// cut applies Skip and Most to a range of ranks.
func (w *LexWalk) cut(from, to int) (int, int) {
	n := to - from - w.Skip
	if n <= 0 {
		return from, from
	}
	if w.Most >= 0 {
		n = min(n, w.Most)
	}
	if w.Reverse {
		return to - w.Skip - n, to - w.Skip
	}
	return from + w.Skip, from + w.Skip + n
}

// CountLex is the number of members between two bounds. In a large set it follows from
// the ranks of the first and the last one. Source: redis/src/t_zset.c:zlexcountCommand.
func (s *Set) CountLex(low, high *LexBound) int {
	if s.byMember == nil || none(low, high) || s.evenScores() {
		from, to := s.BetweenLex(low, high, LexWalk{Most: -1})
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

// RemovedByLex returns the ranks of the members that ZREMRANGEBYLEX removes. Redis checks
// less for it in a large set than for ZRANGEBYLEX. Source:
// redis/src/t_zset.c:zslDeleteRangeByLex.
func (s *Set) RemovedByLex(low, high *LexBound) (from, to int) {
	if s.byMember == nil || s.evenScores() {
		return s.BetweenLex(low, high, LexWalk{Most: -1})
	}
	from = s.border(func(m []byte) bool { return !low.above(m) })
	to = from
	s.Ascend(from, s.Len(), func(m []byte, _ float64) bool {
		if high.below(m) {
			to++
			return true
		}
		return false
	})
	return from, to
}

// none says whether no member can be between two bounds.
func none(low, high *LexBound) bool {
	c := low.compare(high)
	return c > 0 || c == 0 && (low.Open || high.Open)
}

// evenScores says whether all members of a large set have the same score.
func (s *Set) evenScores() bool {
	_, least, _ := s.At(0)
	_, most, _ := s.At(s.Len() - 1)
	return least == most
}

// lexStart finds the rank where a walk between two bounds starts. Source:
// redis/src/t_zset.c:zzlFirstInLexRange, zslFirstInLexRange and the like.
func (s *Set) lexStart(low, high *LexBound, reverse bool) (rank int, ok bool) {
	first, _, _ := s.At(0)
	belowHigh := high.below(first)
	last, _, _ := s.At(s.Len() - 1)
	if !belowHigh || !low.above(last) {
		return 0, false
	}
	switch {
	case s.byMember == nil:
		rank = s.nearest(low, high, reverse)
	case reverse:
		rank = s.border(high.below) - 1
	default:
		rank = s.border(func(m []byte) bool { return !low.above(m) })
	}
	m, _, ok := s.At(rank)
	return rank, ok && low.above(m) && high.below(m)
}

// border finds a rank whose member does not pass, while the one before it does. It
// returns 0 if no member passes, and Len if all do.
func (s *Set) border(passed func(member []byte) bool) int {
	from, to := 0, s.Len()
	for from < to {
		middle := from + (to-from)/2
		if m, _, _ := s.At(middle); passed(m) {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from
}

// nearest finds the first member of a small set that is not below the range, or with
// reverse the last one that is not above it.
func (s *Set) nearest(low, high *LexBound, reverse bool) (rank int) {
	if reverse {
		rank = s.n - 1
		s.Descend(0, s.n, func(m []byte, _ float64) bool {
			if high.below(m) {
				return false
			}
			rank--
			return true
		})
		return rank
	}
	s.Each(func(m []byte, _ float64) bool {
		if low.above(m) {
			return false
		}
		rank++
		return true
	})
	return rank
}
