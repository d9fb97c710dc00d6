package cluster

import (
	"testing"
	"time"
)

// The only voter has nobody to wait for. So it serves before the timers could even begin
// an election, both when it founds its cluster and at every later start.
func TestOnlyVoterLeadsAtOnce(t *testing.T) { simulate(t, testOnlyVoterLeadsAtOnce) }
func testOnlyVoterLeadsAtOnce(t *testing.T) {
	a := newNode(t, "n1")
	a.network = WAN
	for _, start := range []string{"founding", "a restart", "another restart"} {
		a.run(t, "n1")
		began := time.Now()
		a.write(t, "SET k v")
		if took := time.Since(began); took >= a.timing.heartbeat {
			t.Errorf("after %s the first write took %s, want less than the heartbeat timeout, %s", start, took, a.timing.heartbeat)
		}
		a.stop(t)
	}
}
