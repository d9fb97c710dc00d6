package cluster

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

// A sole voter serves before any election timeout, both at bootstrap and after a restart.
func TestOnlyVoterLeadsAtOnce(t *testing.T) { simulate(t, testOnlyVoterLeadsAtOnce) }
func testOnlyVoterLeadsAtOnce(t *testing.T) {
	a := newNode(t, "n1")
	a.network = replica.WAN
	for _, start := range []string{"bootstrap", "a restart", "another restart"} {
		a.run(t, "n1")
		began := time.Now()
		a.write(t, "SET k v")
		if took := time.Since(began); took >= a.timing.Heartbeat {
			t.Errorf("after %s the first write took %s, want less than the heartbeat timeout, %s", start, took, a.timing.Heartbeat)
		}
		a.stop(t)
	}
}
