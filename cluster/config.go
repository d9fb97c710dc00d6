package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
)

// Timeouts and intervals that do not depend on the network.
const (
	MaxCommand  = 16 << 20
	maxEntry    = 1 << 20
	maxQueued   = 256 << 20
	retryPause  = 20 * time.Millisecond
	sweepPause  = ticker.Shortest
	outcomeWait = 10 * time.Second // for an entry's outcome after leadership is lost
	roundWait   = time.Second      // for one round of RPCs, such as a quorum check
	adminWait   = 10 * time.Second
)

// DefaultDiskReserve leaves space for some pending entries and for the writes that an election
// requires.
const DefaultDiskReserve = 64 << 20

// Config configures a Node.
type Config struct {
	NodeID  string
	DataDir string
	// RaftAddr is the listen address for peers. The Advertise addresses are published to peers and
	// clients. All are host:port.
	RaftAddr, RaftAdvertise, RESPAdvertise, HTTPAdvertise string
	// Ports lists this node's additional client addresses, which it shares with its peers.
	Ports api.Ports
	// Join lists Raft addresses of members. Only a new node uses them to request admission.
	Join []string
	// JoinToken is presented with that request.
	JoinToken string
	// Network selects the timeouts; empty means LAN.
	Network Network
	// LeaderWait is how long a request waits for a leader. It should be longer than a
	// failover.
	LeaderWait time.Duration
	Logger     *slog.Logger
	// OnBatch, if set, is called with the number of proposals in each entry.
	OnBatch func(proposals int)
	// OnDiskWrite, if set, is called with the duration of each write to the log or the vote.
	OnDiskWrite func(took time.Duration)
	// DiskReserve is the minimum free space in bytes on the data directory's disk. Below it, the
	// node yields leadership to a voter with space, or rejects client writes if there is none. 0
	// means DefaultDiskReserve.
	DiskReserve int64
	// AuditInterval is how often the leader compares the states of all members; 0 means
	// never.
	AuditInterval time.Duration
	// LogStore is the log format for a new data directory; empty means logstore.DefaultKind. Open
	// fails if it is set and differs from the format of an existing log.
	LogStore logstore.Kind
	// RetryEntry is the index of a poison entry to apply even though it has repeatedly crashed the
	// node; 0 means none.
	RetryEntry uint64
	// OwnsProcess reports that this is the only node in the process, so that the runtime's crash
	// reports belong in its data directory.
	OwnsProcess bool
	// DescribeClient, if set, names a client connection in the log line about a slow entry.
	DescribeClient func(id int64) string
	// TLS is used for all connections between nodes; nil means plaintext.
	TLS *transport.TLS
	// Clock is the wall clock; nil means the system's.
	Clock func() time.Time
	// Listen binds RaftAddr, and Dial opens connections to other nodes; nil means TCP.
	Listen func(network, addr string) (net.Listener, error)
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	// Ticker schedules all of the node's periodic work; nil means the process-wide ticker.
	Ticker *ticker.Ticker

	// maxVersion overrides the newest supported cluster version, so tests can simulate older
	// binaries. 0 means feature.Newest.
	knows uint64
	// entrySteps overrides the work budget of an entry in tests; 0 means the default.
	entrySteps int64
	// newAddress indicates that no peer can know RaftAddr yet, so a new node in a test need not
	// wait for calls from an existing cluster.
	newAddress bool
	// elapsed is the monotonic clock that drives log time. nil means clock.SinceBoot, which asks
	// the kernel and therefore ignores simulated time.
	elapsed func() time.Duration
	// segmentSize and ballast are the sizes in bytes of a log segment and of the ballast file, both
	// of which a new node writes in full; 0 means the default.
	segmentSize, ballast int64
}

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
	turn time.Duration
	// leaderless is how long the cluster may lack a leader before that counts as an outage. It is
	// long enough for several elections.
	leaderless time.Duration
}

var timings = map[Network]timing{
	LAN: {heartbeat: 300 * time.Millisecond, lease: 300 * time.Millisecond, commit: 10 * time.Millisecond,
		turn: 100 * time.Millisecond, leaderless: 5 * time.Second},
	WAN: {heartbeat: 1500 * time.Millisecond, lease: 1500 * time.Millisecond, commit: 50 * time.Millisecond,
		turn: 600 * time.Millisecond, leaderless: 15 * time.Second},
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
func (t timing) beat() time.Duration { return t.heartbeat / 5 }

// configure copies the timeouts into c.
func (t timing) set(c *raft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.heartbeat, t.heartbeat
	c.LeaderLeaseTimeout, c.CommitTimeout = t.lease, t.commit
}
