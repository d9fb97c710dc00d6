package set

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Overhead estimates the set's memory beyond Size; see dict.Table.Overhead.
func (s *Set) Overhead(samples int) int { return dict.Slack(s.small) + s.large.Overhead(samples) }
