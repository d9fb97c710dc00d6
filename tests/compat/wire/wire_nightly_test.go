//go:build nightly

package wire

import "testing"

// TestLargeScenarios plays consecutive seeds, and those that have found faults; see ../DESIGN.md.
func TestLargeScenarios(t *testing.T) {
	seeds := []uint64{23, 37, 45, 56, 91, 213, 253}
	for seed := range uint64(20) {
		seeds = append(seeds, 1+seed)
	}
	compare(t, Targets, seeds...)
}
