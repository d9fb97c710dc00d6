package commands

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/shipper"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/observe/encryption"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/topkeys"
	"github.com/raftkv/raftkv/server/search"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/tiering"
)

// Server holds the state used only by session commands. Its exported fields must not change after
// first use.
type Server struct {
	Process
	Exports   *export.Exports
	Nodes     *clusterwide.Service
	Inspect   *inspect.Inspector
	Search    *search.Engine
	LargeKeys topkeys.Large
	// Listening returns the address of the first listener, or zero if it is not TCP.
	Listening func() net.TCPAddr
	// Background runs fn in a goroutine that shutdown waits for. It returns false if the server is
	// already stopping.
	Background func(fn func()) bool
	// Reported overrides the values that CONFIG GET returns, by setting name.
	Reported map[string]string
	// ACLFile is nil without --aclfile.
	ACLFile *ACLFile

	initial []system.Value // see SetAtStartup

	inspector   Inspector
	membership  Membership
	maintenance Maintenance
	durability  Durability

	runID              string // 40 random hex digits per process
	replies            commandReplies
	leader             lastLeader
	peerOffsets        peerOffsets
	leaderChangedAt    atomic.Pointer[time.Time] // time of the last leader change; nil before the first
	saver              saver
	dataPeak, heapPeak memoryPeak
	reloadMu           sync.Mutex // held by DEBUG RELOAD
	settingMu          sync.Mutex // held while a node setting changes and takes effect
}

// New returns a Server. The caller must set its other exported fields.
func New(p Process, c Cluster) *Server {
	if p.LeaderPriority == nil {
		p.LeaderPriority = new(atomic.Int64)
	}
	if p.Wall == nil {
		p.Wall = time.Now
	}
	p.SentinelName = cmp.Or(p.SentinelName, settings.DefaultSentinelName)
	id := make([]byte, 20)
	_, _ = rand.Read(id) // never fails
	return &Server{Process: p, inspector: c, membership: c, maintenance: c, durability: c, runID: hex.EncodeToString(id)}
}

// Process describes the running process and provides hooks to control it.
type Process struct {
	// Version, Commit and ConfigFile are reported by INFO.
	Version, Commit, ConfigFile string
	// DataDir is where SAVE writes DumpFile. If it is empty, no file is written.
	DataDir string
	// Files, if set, receives saves in place of DumpFile.
	Files RedisFiles
	// Backups produces RDB files. server.New defaults it to an unthrottled source.
	Backups *backup.Source
	// Schedule is the backup schedule, or nil.
	Schedule *backup.Schedule
	// Archiver keeps the archive for point-in-time recovery. It is nil if there is none.
	Archiver *shipper.Archiver
	// KeyUsage reports what needs each encryption key. It may be nil.
	KeyUsage *encryption.Service
	// Memory keeps the process within its memory limit. It may be nil.
	Memory *memory.HeapWatcher
	// Tiering is nil without data tiering.
	Tiering *tiering.Monitor
	// SentinelName is the master name for SENTINEL. It defaults to settings.DefaultSentinelName.
	SentinelName string
	// RedisVersion, if set, overrides the Redis version reported to clients.
	RedisVersion string
	// TLS is reported by CONFIG GET. It is nil if TLS is off.
	TLS *TLSSettings
	// RoomFor, if set, tries to raise the file descriptor limit for CONFIG SET maxclients, and
	// returns how many clients fit.
	RoomFor func(clients int64) int64
	// Crash terminates the process immediately on behalf of the named DEBUG subcommand. If nil,
	// those subcommands are rejected.
	Crash func(how string)
	// Promoter runs RAFT.PROMOTE and RAFT.DEMOTE. If nil, they are rejected.
	Promoter api.Promoter
	// Stop starts a graceful shutdown. If nil, SHUTDOWN is rejected.
	Stop func()
	// Await waits for at most d, or until ctx is done. Periodic tasks sleep through it so that
	// their wakeups can be coalesced. If nil, a plain timer is used.
	Await func(ctx context.Context, d time.Duration)
	// LeaderPriority is changed by CONFIG SET leader-priority. It may be nil.
	LeaderPriority *atomic.Int64
	Wall           func() time.Time // clock reported to clients; defaults to time.Now
}

// TLSSettings holds the TLS file paths. AuthClients is "yes", "no" or "optional".
type TLSSettings struct{ CertFile, KeyFile, CACertFile, AuthClients string }

// Cluster is the union of the interfaces through which commands use the cluster.
type Cluster interface {
	Inspector
	Membership
	Maintenance
	Durability
}

// Inspector reports the state of the cluster.
type Inspector interface {
	// Status returns this node's view of the cluster. It queries the other nodes for their indexes
	// until ctx is done.
	Status(ctx context.Context) api.Status
	// CachedStatus is like Status, but never waits: it reports what the other nodes last answered.
	// Commands that clients send on connect must use it.
	CachedStatus() api.Status
	// Local returns this node's own status without contacting peers.
	Local() api.Local
	// SlowEntry returns the log entry that is stalling this node, if any. It never blocks.
	SlowEntry() api.SlowEntry
	// Changed returns a channel that is closed when the leader, the membership or a member's
	// liveness may have changed.
	Changed() <-chan struct{}
}

// Membership changes the members and the leader. Its methods work on any node.
type Membership interface {
	// Join, Leave and Transfer change the membership or the leader, and return *api.RefusedError if
	// the request is rejected. With an empty id, Leave removes this node and Transfer picks the
	// most up-to-date voter. ForceLeave is like Leave but proceeds even if no quorum would remain.
	Join(ctx context.Context, r api.JoinRequest) error
	Leave(ctx context.Context, id string) error
	ForceLeave(ctx context.Context, id string) error
	Transfer(ctx context.Context, id string) error
	// CreateToken creates a single-use join token that is valid for ttl. From then on, a node needs
	// a token to join with --join. Tokens returns the unused tokens and whether one is required.
	// DropTokens deletes all tokens and lifts the requirement.
	CreateToken(ctx context.Context, ttl time.Duration) (token string, err error)
	Tokens(ctx context.Context) (open []system.Token, required bool, err error)
	DropTokens(ctx context.Context) error
}

// Maintenance snapshots, verifies and repairs state. Its methods work on any node.
type Maintenance interface {
	// Snapshot snapshots this node's state and compacts its log.
	Snapshot(ctx context.Context) error
	// Audit compares the state of all members at one log index. A diverged node stops serving.
	Audit(ctx context.Context) (api.AuditReport, error)
	// Rebuild replaces a node's state with the leader's; an empty id means this node. It returns
	// once the node is serving again, or with *api.RefusedError.
	Rebuild(ctx context.Context, id string) error
	// LastSnapshot returns the Unix time of the last completed snapshot, or 0.
	LastSnapshot() int64
}

// Durability reports how far an entry has been replicated, for WAIT.
type Durability interface {
	// ReplicaAcks returns how many other members have synced the log up to index. AwaitReplicaAcks
	// calls done when that number reaches want or this node loses leadership; done must not block.
	// Both work only on the leader and send no messages.
	ReplicaAcks(index uint64) (int, error)
	AwaitReplicaAcks(index uint64, want int, done func()) (stop func())
	// QueryReplicaAcks is like ReplicaAcks but works on any node by asking the leader. The leader
	// replies when the number reaches want, or after a timeout.
	QueryReplicaAcks(ctx context.Context, index uint64, want int) (int, error)
}
