package hash

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Overhead estimates the hash's memory beyond Size; see dict.Table.Overhead.
func (m *Map) Overhead(samples int) int {
	const overcounted = 48 // by Size, for the Map itself
	if m.bare {
		return len(m.small) + dict.Slack(m.small) - m.bytes - overcounted
	}
	return dict.Slack(m.small) + m.large.Overhead(samples) + m.expiring.Overhead(samples) + m.due.Overhead(samples) - overcounted
}
