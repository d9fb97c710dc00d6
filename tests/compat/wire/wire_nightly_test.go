//go:build nightly

package wire

import (
	"testing"
)

// TestLargeScenarios plays consecutive seeds, and some that have found faults. In 23, hundreds of clients write at
// once; in 34, a client sends 290,000 GETs before it reads; in 253, large messages are published while a
// follower pauses.
func TestLargeScenarios(t *testing.T) {
	seeds := []uint64{23, 34, 45, 56, 84, 91, 213, 253}
	for seed := range uint64(10) {
		seeds = append(seeds, 1+seed)
	}
	compare(t, Targets, seeds...)
}
