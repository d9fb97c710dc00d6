//go:build integration && nightly

package cluster

import (
	"testing"
)

// Routine operations must not log warnings: joins, leadership transfers, individual and full
// restarts, and removals.
func TestRoutineOperationsLogNoWarnings(t *testing.T) {
	t.Parallel()
	testRoutineOperationsLogNoWarnings(t, relaxed)
}
