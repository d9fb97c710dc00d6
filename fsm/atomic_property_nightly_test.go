//go:build nightly

package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

// The previous cluster version has the fault that the comparison looks for.
func TestComparisonFindsHalfTransactions(t *testing.T) {
	for seed := range uint64(8) {
		if err := compareUnits(t, seed, feature.AtomicLimits-1, map[string]int{}); err != nil && strings.HasPrefix(err.Error(), "transaction ran: the state") {
			return
		}
	}
	t.Error("no transaction was found to have run in part")
}
