//go:build nightly

package wire

import (
	"fmt"
	"testing"
)

// TestLargeScenarios plays consecutive seeds, and some that have found faults.
func TestLargeScenarios(t *testing.T) {
	seeds := []uint64{23, 34, 45, 56, 84, 91, 213, 253}
	for seed := range uint64(20) {
		seeds = append(seeds, 1+seed)
	}
	compare(t, Targets, seeds...)
}

// Each of these scenarios keeps two cores busy. Side by side, they starve the nodes for longer than the election
// timeout, so they run one at a time.
func TestShortScenariosThatFillQueues(t *testing.T) {
	for seed, targets := range largeRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compare(t, targets, seed) })
	}
}
