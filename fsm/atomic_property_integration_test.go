//go:build integration

package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Random commands, transactions and scripts run on a Machine with tiny limits and on one without. Each has
// the same effect on both, or none on the limited one.
func TestUnitsAreAllOrNothing(t *testing.T) {
	outcomes := make(map[string]int)
	for seed := range uint64(tier.Size(12, 300)) {
		if err := compareUnits(t, seed, feature.Newest, outcomes); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Log(outcomes)
	for _, want := range []string{
		"single ran", "single script takes", "single OOM",
		"transaction ran", "transaction script takes", "transaction OOM", "transaction transaction-max-steps",
	} {
		if outcomes[want] < 5 {
			t.Errorf("the outcome %q occurred only %d times", want, outcomes[want])
		}
	}
}
