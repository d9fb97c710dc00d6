//go:build nightly

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The stale-read probe must detect an injected bug: using hashicorp/raft's VerifyLeader as the read
// barrier. It misses only if the machine is so slow that the lease expires first.
func TestStaleProbeFindsVerifyLeader(t *testing.T) {
	t.Parallel()
	for _, tt := range staleSignals {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			const tries = 5
			for i := range tries {
				nodes := staleNodes(t, tt.learner)
				for _, n := range nodes {
					n.Binary, n.Env = proc.BuildFaults(t), []string{"RAFTKV_FAULT=verify-leader"}
				}
				if p := partitionLeader(t, nodes); p.stale > 0 {
					t.Logf("the planted bug was found in try %d: %d stale reads", i+1, p.stale)
					return
				}
			}
			t.Fatalf("no stale read in %d tries with the planted bug: the probe proves nothing", tries)
		})
	}
}
