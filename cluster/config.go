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

// Limits in bytes for waiting proposals and for one entry, and how long to wait. Below
// cluster version 4, commands and transactions above MaxCommand are refused; later only
// those above MaxLarge.
const (
	MaxCommand  = 16 << 20
	maxEntry    = 1 << 20
	maxQueued   = 256 << 20
	retryPause  = 20 * time.Millisecond
	sweepPause  = ticker.Shortest
	outcomeWait = 10 * time.Second // for the outcome of an entry after leadership was lost
	roundWait   = time.Second      // for a majority to answer a read round
	adminWait   = 10 * time.Second
)

// DefaultDiskReserve leaves room for some pending entries, and for what a node must write
// to take part in an election.
const DefaultDiskReserve = 64 << 20

// Config is what Open needs.
type Config struct {
	NodeID  string
	DataDir string
	// RaftAddr is the address to listen on for other nodes. The three Advertise addresses
	// are what others are told. Each is host:port.
	RaftAddr, RaftAdvertise, RESPAdvertise, HTTPAdvertise string
	// Ports are this node's further addresses for clients. The other members are told.
	Ports api.Ports
	// Join are Raft addresses of members. Only a new node asks them for admission.
	Join []string
	// JoinToken is the token that it shows them.
	JoinToken string
	// Network selects the timeouts; empty means LAN.
	Network Network
	// LeaderWait is how long a request waits for a leader. It should be longer than a
	// failover.
	LeaderWait time.Duration
	Logger     *slog.Logger
	// OnBatch, if set, is called with the number of proposals in each entry.
	OnBatch func(proposals int)
	// OnDiskWrite, if set, is called with how long each write to the log or the vote took.
	OnDiskWrite func(took time.Duration)
	// DiskReserve is how many bytes must be free on the data directory's disk. With less,
	// this node lets one with more space lead, or refuses clients' writes if there is
	// none. 0 means DefaultDiskReserve.
	DiskReserve int64
	// AuditInterval is how often the leader compares the states of all members; 0 means
	// never.
	AuditInterval time.Duration
	// LogStore is the kind of log for a new data directory; empty means
	// logstore.DefaultKind. An existing log keeps its kind, and Open fails if LogStore
	// names another one.
	LogStore logstore.Kind
	// RetryEntry is the index of a poison entry that the node applies although it has crashed there
	// repeatedly; 0 means none.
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

	// knows is the newest cluster version that the node claims to support, so that tests can
	// simulate older programs. 0 means system.NewestVersion.
	knows uint64
	// entrySteps replaces the constant of that name in tests, unless it is 0.
	entrySteps int64
	// newAddress says that no other node can know RaftAddr yet. Then a new node in a test
	// does not wait for calls from members of a cluster.
	newAddress bool
	// elapsed is the monotonic clock behind the log's time; nil means clock.SinceBoot, which asks
	// the kernel and so does not follow simulated time.
	elapsed func() time.Duration
	// segmentSize and ballast are the sizes in bytes of a log segment and of the ballast file, both
	// of which a new node writes in full; 0 means the default.
	segmentSize, ballast int64
}

// Network names the timeouts that suit a kind of network. All members of a cluster should
// run with the same one; if one does not, the others log a warning.
type Network string

const (
	// LAN is for members within a region: round trips of up to about 20 ms.
	LAN Network = "lan"
	// WAN is for members in several regions: round trips of up to about 150 ms.
	WAN Network = "wan"
)

// timing has Raft's timeouts, and those derived from them. hashicorp/raft sends
// heartbeats every tenth to fifth of the heartbeat timeout.
type timing struct {
	heartbeat time.Duration // how long a follower hears nothing before it stands for election; also the time for one election
	lease     time.Duration // how long a leader has no majority before it steps down
	commit    time.Duration // how long until followers learn the commit index if no entries follow
	// turn is the time between two followers that stand for election one after the other
	// when the leader is gone (succession.go). It is long enough for one election.
	turn time.Duration
	// leaderless is how long there must be no leader before more seems wrong than an
	// election. It is long enough for several elections.
	leaderless time.Duration
}

var timings = map[Network]timing{
	LAN: {heartbeat: 300 * time.Millisecond, lease: 300 * time.Millisecond, commit: 10 * time.Millisecond,
		turn: 100 * time.Millisecond, leaderless: 5 * time.Second},
	WAN: {heartbeat: 1500 * time.Millisecond, lease: 1500 * time.Millisecond, commit: 50 * time.Millisecond,
		turn: 600 * time.Millisecond, leaderless: 15 * time.Second},
}

// timingOf returns the timeouts for a network; "" means LAN.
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

// beat is the longest time between two of the library's heartbeats.
func (t timing) beat() time.Duration { return t.heartbeat / 5 }

// set sets the library's timeouts.
func (t timing) set(c *raft.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout = t.heartbeat, t.heartbeat
	c.LeaderLeaseTimeout, c.CommitTimeout = t.lease, t.commit
}
