//go:build timing

package limits

import "testing"

// TestLatencyAtTheLimits repeats the other tests with Raft's default timeouts, and enforces
// their limits on wall time.
func TestLatencyAtTheLimits(t *testing.T) {
	t.Run("limits", func(t *testing.T) { testLimits(t, true) })
	t.Run("descriptors", func(t *testing.T) { testDescriptors(t, true) })
}
