package replica

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// Timeouts and intervals that do not depend on the network.
const (
	RetryInterval  = 20 * time.Millisecond
	SweepInterval  = ticker.MinPeriod
	OutcomeTimeout = 10 * time.Second // how long to wait for an entry's outcome after leadership is lost
	RoundTimeout   = time.Second      // timeout for one round of RPCs, such as a quorum check
	AdminTimeout   = 10 * time.Second
)

// Network selects the shortest timeouts; see Timing.Stretched. All members should use the same value; a mismatch is logged.
type Network string

const (
	// LAN is for members within a region: round trips of up to about 20 ms.
	LAN Network = "lan"
	// WAN is for members in several regions: round trips of up to about 150 ms.
	WAN Network = "wan"
)

// Timing holds the Raft timeouts and the timeouts derived from them. hashicorp/raft sends
// heartbeats at a tenth to a fifth of the heartbeat timeout.
type Timing struct {
	Heartbeat time.Duration // heartbeat and election timeout
	lease     time.Duration // a leader steps down after this long without a quorum
	commit    time.Duration // how soon followers learn the commit index when no entries follow
	// Stagger is the delay between successive candidates in a fast failover. It is long enough for
	// one election.
	Stagger time.Duration
	// Leaderless is how long the cluster may lack a leader before that counts as an outage. It is
	// long enough for several elections.
	Leaderless time.Duration
}

var timings = map[Network]Timing{
	LAN: {Heartbeat: 300 * time.Millisecond, lease: 300 * time.Millisecond, commit: 10 * time.Millisecond,
		Stagger: 100 * time.Millisecond, Leaderless: 5 * time.Second},
	WAN: {Heartbeat: 1500 * time.Millisecond, lease: 1500 * time.Millisecond, commit: 50 * time.Millisecond,
		Stagger: 600 * time.Millisecond, Leaderless: 15 * time.Second},
}

// TimingOf returns the effective network and its timeouts; "" means LAN.
func TimingOf(n Network) (Network, Timing, error) {
	if n == "" {
		n = LAN
	}
	t, ok := timings[n]
	if !ok {
		return "", Timing{}, fmt.Errorf("unknown network %q", n)
	}
	return n, t, nil
}

const (
	// A heartbeat timeout lasts heartbeatTrips round trips: one between two heartbeats, and the rest for
	// retransmissions. An election takes staggerTrips.
	heartbeatTrips, staggerTrips = 5, 4
	// maxRoundTrip is the longest round trip that the timeouts follow. Slower polls time out.
	maxRoundTrip = api.ResponseTimeout
	// maxWriteTime is the longest disk write that the timeouts follow.
	maxWriteTime = 650 * time.Millisecond
)

// Stretched returns t with the timeouts raised to suit the given round trip.
func (t Timing) Stretched(roundTrip time.Duration) Timing {
	roundTrip = min(roundTrip, maxRoundTrip)
	t.Heartbeat, t.Stagger = max(t.Heartbeat, heartbeatTrips*roundTrip), max(t.Stagger, staggerTrips*roundTrip)
	return t
}

// LeaseGrace returns how much longer than its lease a leader should wait for a follower with the given round
// trip and duration of a disk write. Before its first heartbeat, the follower may have to store an entry and then the
// new term, which takes two syncs.
func (t Timing) LeaseGrace(roundTrip, write time.Duration) time.Duration {
	return max(heartbeatTrips*min(roundTrip, maxRoundTrip)+2*StoreTime(write)-t.lease, 0)
}

// StoreTime returns how long a follower with the given duration of a disk write needs to store an entry. The entry
// waits for the write in progress, and then for its own.
func StoreTime(write time.Duration) time.Duration { return 2 * min(write, maxWriteTime) }

// HeartbeatInterval returns the maximum time between two Raft heartbeats.
func (t Timing) HeartbeatInterval() time.Duration { return t.Heartbeat / 5 }

// Configure copies the timeouts into c.
func (t Timing) Configure(c *raft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.Heartbeat, t.Heartbeat
	c.LeaderLeaseTimeout, c.CommitTimeout = t.lease, t.commit
}

// MaxExpiryLag is how far the log clock may lag behind a key's expiry time before the expiry counts
// as overdue.
const MaxExpiryLag = 200 * time.Millisecond
