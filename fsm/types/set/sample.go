package set

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Sample calls fn for n distinct random members, in set order. n must not exceed Len. below(k) must
// return a uniform value in [0, k).
func (s *Set) Sample(n int, below func(n uint64) uint64, fn func(member []byte)) {
	const scanRatio = 3 // a full scan pays off only when sampling more than 1/scanRatio of the set
	if n*scanRatio <= s.Len() {
		sampleRanks(s.Len(), n, below).Ascend(0, func(rank uint64, _ dict.Record) bool {
			fn(s.At(int(rank)))
			return true
		})
		return
	}
	rest := s.Len()
	s.Each(func(member []byte) bool { // Knuth's algorithm S
		if below(uint64(rest)) < uint64(n) {
			fn(member)
			n--
		}
		rest--
		return n > 0
	})
}

// sampleRanks picks n distinct values uniformly from [0, total) with Floyd's algorithm (Bentley,
// 1987). It returns them as the positions of a table.
func sampleRanks(total, n int, below func(uint64) uint64) *dict.Table {
	picked := dict.New()
	var c dict.Cursor
	for last := total - n; last < total; last++ {
		rank := below(uint64(last) + 1)
		if c.Seek(picked, rank, nil, nil) {
			rank = uint64(last)
			c.Seek(picked, rank, nil, nil)
		}
		c.Put(nil, nil, nil, nil)
	}
	return picked
}
