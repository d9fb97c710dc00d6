//go:build nightly

package wire

import "testing"

// TestLargeScenarios plays consecutive seeds, and some that have found faults.
func TestLargeScenarios(t *testing.T) {
	seeds := []uint64{23, 34, 45, 56, 84, 91, 213, 253}
	for seed := range uint64(20) {
		seeds = append(seeds, 1+seed)
	}
	compare(t, Targets, seeds...)
}
