package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// Timeouts and intervals that do not depend on the network.
const (
	retryInterval  = 20 * time.Millisecond
	sweepInterval  = ticker.Shortest
	outcomeTimeout = 10 * time.Second // for an entry's outcome after leadership is lost
	roundTimeout   = time.Second      // for one round of RPCs, such as a quorum check
	adminTimeout   = 10 * time.Second
)

// Network selects a set of timeouts. All members should use the same value; a mismatch is logged.
type Network string

const (
	// LAN is for members within a region: round trips of up to about 20 ms.
	LAN Network = "lan"
	// WAN is for members in several regions: round trips of up to about 150 ms.
	WAN Network = "wan"
)

// timing holds the Raft timeouts and the timeouts derived from them. hashicorp/raft sends
// heartbeats at a tenth to a fifth of the heartbeat timeout.
type timing struct {
	heartbeat time.Duration // heartbeat and election timeout
	lease     time.Duration // a leader steps down after this long without a quorum
	commit    time.Duration // how soon followers learn the commit index when no entries follow
	// stagger separates successive candidates in a fast failover. It is long enough for one
	// election.
	stagger time.Duration
	// leaderless is how long the cluster may lack a leader before that counts as an outage. It is
	// long enough for several elections.
	leaderless time.Duration
}

var timings = map[Network]timing{
	LAN: {heartbeat: 300 * time.Millisecond, lease: 300 * time.Millisecond, commit: 10 * time.Millisecond,
		stagger: 100 * time.Millisecond, leaderless: 5 * time.Second},
	WAN: {heartbeat: 1500 * time.Millisecond, lease: 1500 * time.Millisecond, commit: 50 * time.Millisecond,
		stagger: 600 * time.Millisecond, leaderless: 15 * time.Second},
}

// timingOf returns the effective network and its timeouts; "" means LAN.
func timingOf(n Network) (Network, timing, error) {
	if n == "" {
		n = LAN
	}
	t, ok := timings[n]
	if !ok {
		return "", timing{}, fmt.Errorf("there are no timeouts for a network %q", n)
	}
	return n, t, nil
}

// heartbeatInterval returns the maximum time between two Raft heartbeats.
func (t timing) heartbeatInterval() time.Duration { return t.heartbeat / 5 }

// configure copies the timeouts into c.
func (t timing) configure(c *raft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.heartbeat, t.heartbeat
	c.LeaderLeaseTimeout, c.CommitTimeout = t.lease, t.commit
}

// maxExpiryLag is how far the log may lag behind an expiry before it counts as overdue.
const maxExpiryLag = 200 * time.Millisecond
