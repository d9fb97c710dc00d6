package inspect

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// minProbeTimeout is the ProbeTimeout on a local network.
const minProbeTimeout = 450 * time.Millisecond

// ProbeTimeout returns how long a node waits for an answer that its peers can give at once. It allows for the round
// trip to the farthest peer.
func ProbeTimeout(local api.Local) time.Duration {
	var farthest time.Duration
	for _, p := range local.Timings.Peers {
		farthest = max(farthest, p.RoundTrip.Recent.Median)
	}
	return minProbeTimeout + min(farthest, api.ResponseTimeout)
}

func (in *Inspector) probeTimeout() time.Duration { return ProbeTimeout(in.cfg.Cluster.Local()) }

// queryTimeout returns how long this node waits for a peer's answer that may include a probe.
func (in *Inspector) queryTimeout() time.Duration { return 2 * in.probeTimeout() }

// healthTimeout allows for another group's diagnosis during a partition: a query, a relayed query and the way there.
func (in *Inspector) healthTimeout() time.Duration { return 5 * in.probeTimeout() }
