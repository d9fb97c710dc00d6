package stats

import (
	"time"

	"github.com/raftkv/raftkv/resp/spec"
)

// Wrote records n writes that were answered together after took.
func (s *Stats) Wrote(n int, took time.Duration) { s.writes[bucketOf(took)].Add(int64(n)) }

// DataLatency returns how long clients have waited for each data command since startup. A pipelined
// command counts the time of its whole batch.
func (s *Stats) DataLatency() (sum Histogram) {
	for i := range sum {
		sum[i] = s.reads.took[i].Load() + s.writes[i].Load()
	}
	return sum
}

// DataCalls returns the number of data commands since startup, including those of scripts.
func (s *Stats) DataCalls() (sum int64) {
	added := map[*Command]bool{}
	s.commands.byDecl.Range(func(decl, counters any) bool {
		c, kind := counters.(*Command), decl.(*spec.Command).Kind
		if (kind == spec.Read || kind == spec.Write) && !added[c] {
			added[c] = true
			sum += c.read().Calls
		}
		return true
	})
	return sum
}
