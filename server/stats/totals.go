package stats

import "github.com/raftkv/raftkv/resp/spec"

// DataLatency returns the durations of all data commands since startup.
func (s *Stats) DataLatency() (sum Histogram) {
	added := map[*Command]bool{}
	s.commands.byDecl.Range(func(decl, counters any) bool {
		c, kind := counters.(*Command), decl.(*spec.Command).Kind
		if (kind == spec.Read || kind == spec.Write) && !added[c] {
			added[c] = true
			for i := range sum {
				sum[i] += c.took[i].Load()
			}
		}
		return true
	})
	return sum
}
