package cluster

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Size limits in bytes for a command or transaction.
const (
	// MaxCommand is the size limit in clusters older than version 4.
	MaxCommand = write.MaxCommand
	// MaxLarge is the size limit in cluster version 4 and later, where large proposals are split
	// into chunks.
	MaxLarge = write.MaxLarge
)

// Network selects a set of timeouts: "lan" or "wan".
type Network = replica.Network

// Evictor enforces maxmemory on the leader.
type Evictor = write.Evictor

// DefaultDiskReserve returns the space that a volume of total bytes reserves by default for pending
// entries, elections and deletes.
func DefaultDiskReserve(total int64) int64 { return disk.DefaultReserve(total) }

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
	// Learner makes a new node join as a permanent learner. It then never bootstraps a cluster.
	Learner bool
	// JoinToken is the token that a new node presents when it requests admission.
	JoinToken string
	// JoinPassword and Passwords are as in secret.Access.
	JoinPassword string
	Passwords    []string
	// Group, if set, makes a new cluster wait to be added to another cluster under this name. Home lists
	// Raft addresses of that cluster, at which the group requests admission.
	Group string
	Home  []string
	// AutoUpgrade makes this node, as leader, finalize an upgrade as soon as all members support it.
	AutoUpgrade bool
	// Network selects the timeouts; empty means "lan".
	Network Network
	// LeaderPriority makes a leader yield to this node if its own priority is lower.
	LeaderPriority int
	// LeaderWait is how long a request waits for a leader. It should be longer than a
	// failover.
	LeaderWait time.Duration
	Logger     *slog.Logger
	// OnBatch, if set, is called with the number of proposals in each entry.
	OnBatch func(proposals int)
	// Tap, if set, receives the committed entries.
	Tap LogTap
	// AwaitsArchive is groups.Config.AwaitsArchive.
	AwaitsArchive func() bool
	// OnDiskWrite, if set, is called with the duration of each write to the Raft log or the vote
	// store.
	OnDiskWrite func(took time.Duration)
	// DiskReserve is the minimum free space in bytes on the data directory's disk. Below it, the
	// node yields leadership to a voter with space, or rejects client writes if there is none. 0
	// means DefaultDiskReserve, plus the space for the next snapshot.
	DiskReserve int64
	// AuditInterval is how often the leader compares the states of all members; 0 means
	// never.
	AuditInterval time.Duration
	// LogStore is the log format for a new data directory; empty means logstore.DefaultKind. Open
	// fails if it is set and differs from the format of an existing log.
	LogStore logstore.Kind
	// Keys encrypts the data directory; nil means plaintext. A node with keys is never a member of a
	// cluster below version feature.Encryption.
	Keys *keyring.Keyring
	// RetryEntry is the index of a log entry to apply even though it has repeatedly crashed the
	// node; 0 means none.
	RetryEntry uint64
	// SwitchFailure is why the process could not carry out the previous Node's api.Switch, or "".
	SwitchFailure string
	// CheckSwitch returns an error if the process could not carry out a switch. It may be nil.
	CheckSwitch func() error
	// OwnsProcess indicates that this is the only node in the process, so the Go runtime's crash
	// reports may be written to its data directory.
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
	maxVersion uint64
	// entrySteps overrides the work budget of an entry in tests; 0 means the default.
	entrySteps int64
	// newAddress indicates that no peer can know RaftAddr yet, so a new node in a test need not
	// wait to be contacted by an existing cluster.
	newAddress bool
	// elapsed is the monotonic clock that drives log time. nil means clock.SinceBoot, which asks
	// the kernel and therefore ignores simulated time.
	elapsed func() time.Duration
	// segmentSize and ballast are the sizes in bytes of a log segment and of the ballast file,
	// which reserves disk space. A new node preallocates both. 0 means the default.
	segmentSize, ballast int64
	// wrapLog, if set, wraps the log that disk.Disk guards.
	wrapLog func(raft.LogStore) raft.LogStore
	// wrapVotes and wrapSnapshots, if set, do the same for the other two stores.
	wrapVotes     func(raft.StableStore) raft.StableStore
	wrapSnapshots func(raft.SnapshotStore) raft.SnapshotStore
	// statfs, if set, replaces the system call that measures the data directory's volume.
	statfs func(path string, s *unix.Statfs_t) error
}

// initialVersion returns the cluster version to bootstrap with. A new group does not know its cluster's
// version yet, so it starts at the first version with sharding, and is upgraded when it is added.
// A group that encrypts needs a later version, so older clusters cannot add it.
func (c *Config) initialVersion() uint64 {
	if c.Group != "" && c.Keys != nil {
		return min(c.maxVersion, feature.Encryption)
	}
	if c.Group != "" {
		return min(c.maxVersion, feature.Sharding)
	}
	return c.maxVersion
}
