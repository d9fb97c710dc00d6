package zset

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Overhead estimates the set's memory beyond Size; see dict.Table.Overhead.
func (s *Set) Overhead(samples int) int {
	const overcounted = 64 // by Size, for the Set itself
	if s.Small() {
		return dict.Slack(s.small) - s.bytes - overcounted
	}
	return s.byMember.Overhead(samples) + s.byScore.Overhead(samples) - overcounted
}
