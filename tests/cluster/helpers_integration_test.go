//go:build integration

package cluster

import (
	"github.com/raftkv/raftkv/tests/support/tier"
)

// size is tier.Size, except that the timing tier also runs the full workload.
func (l limits) size(short, full int) int {
	if l == strict {
		return full
	}
	return tier.Size(short, full)
}
