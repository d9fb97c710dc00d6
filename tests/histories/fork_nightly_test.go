//go:build nightly

package histories

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A leader of the release with cluster version 14 sends no summary of its log, but its requests name the terms of
// its entries.
func TestForkFromVersion14(t *testing.T) {
	t.Parallel()
	f := newFork(t, forkOptions{terms: 2, snapshot: true, binary: proc.BuildVersion14(t)})
	f.third.Start()
	awaitFork(t, f.third, f.kept, f.lost)
	checkServesNothing(t, f.third, "balance")
}
