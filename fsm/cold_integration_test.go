//go:build integration

package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// Random commands, transactions and scripts run under tight limits on a Machine whose values go cold, and on one without
// tiering. Nothing that they report or store may differ.
func TestColdValuesAreInvisible(t *testing.T) {
	reads := 0
	for seed := range uint64(tier.Size(8, 400)) {
		r, store := newColdRig(t)
		r.m.tiering.PageSize = 64 << (seed % 4 * 2)
		hot := newRig(t)
		hot.system(allowCold)
		if err := compareTiers(seed, observe(r), observe(hot), store); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		reads += store.readCount()
	}
	if reads < 1000 {
		t.Errorf("only %d values were read from disk", reads)
	}
}
