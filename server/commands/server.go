package commands

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/export"
)

// Server is the state that only commands need. The exported fields must not change once it is
// in use.
type Server struct {
	Process
	Cluster Cluster
	Exports *export.Exports
	// Listening is the address of the first listener; zero if that is not TCP.
	Listening func() net.TCPAddr
	// Background runs fn in the background; the server waits for it before it ends. It
	// returns false if the server is stopping already.
	Background func(fn func()) bool

	runID    string // 40 hex digits, new at each start
	about    about
	leader   lastLeader
	switched atomic.Pointer[time.Time] // when the leader last changed; nil: there was none yet
	saver    saver
	memory   peak
	loading  sync.Mutex // held by DEBUG RELOAD
}

// New returns a Server that lacks Exports, Listening and Background.
func New(p Process, c Cluster) *Server {
	if p.Wall == nil {
		p.Wall = time.Now
	}
	p.SentinelName = cmp.Or(p.SentinelName, DefaultSentinelName)
	id := make([]byte, 20)
	_, _ = rand.Read(id) // never fails
	srv := &Server{Process: p, Cluster: c, runID: hex.EncodeToString(id)}
	srv.memory.startup = usedMemory()
	return srv
}

// Process is what commands know of the process, and may do to it.
type Process struct {
	// Version, Commit and ConfigFile are shown by INFO.
	Version, Commit, ConfigFile string
	// DataDir is shown by CONFIG GET, and SAVE writes its file there; empty: it writes none.
	DataDir string
	// Backups makes the RDB files; server.New fills in one that does not rest.
	Backups *backup.Source
	// Schedule is that of the backups; nil without one.
	Schedule *backup.Schedule
	// SentinelName is what SENTINEL calls the master; empty: DefaultSentinelName.
	SentinelName string
	// TLS is shown by CONFIG GET; nil without TLS.
	TLS *TLSSettings
	// RoomFor, if set, makes room for that many clients, in descriptors, and returns
	// for how many there is: for CONFIG SET maxclients.
	RoomFor func(clients int64) int64
	// Crash ends the process at once, for DEBUG PANIC and the like, whose name it gets;
	// nil: they are refused.
	Crash func(how string)
	// Stop asks the process to end, for SHUTDOWN; nil: SHUTDOWN is refused.
	Stop func()
	// Await waits for d at most, or until ctx ends. Regular work waits with it, so that the
	// process wakes once for all of it; nil: a timer of its own.
	Await func(ctx context.Context, d time.Duration)
	// LogLevel is the log's level, for CONFIG SET loglevel; nil: it cannot be changed.
	LogLevel *slog.LevelVar
	Wall     func() time.Time // the clock that clients see; nil: time.Now
}

// TLSSettings are the paths of files. AuthClients is yes, no or optional.
type TLSSettings struct{ CertFile, KeyFile, CACertFile, AuthClients string }

// Cluster is what commands ask the other nodes, and how they change the membership.
type Cluster interface {
	// Status is the full local answer; it asks the other nodes for their indexes
	// and gives up on each by ctx.
	Status(ctx context.Context) api.Status
	// Join, Leave and Transfer change the membership or the leader; on any node.
	// They return *api.RefusedError with the reason if the request cannot be
	// granted. Leave with id "" removes this node, Transfer with id "" picks the
	// most up-to-date voter. ForceLeave is Leave even if no quorum remains.
	Join(ctx context.Context, r api.JoinRequest) error
	Leave(ctx context.Context, id string) error
	ForceLeave(ctx context.Context, id string) error
	Transfer(ctx context.Context, id string) error
	// CreateToken makes a join token that lets one node in, within ttl; from then on a
	// node that asks by itself needs one. Tokens tells which wait to be used, and whether
	// one is needed; DropTokens drops all, and nobody needs one. On any node.
	CreateToken(ctx context.Context, ttl time.Duration) (token string, err error)
	Tokens(ctx context.Context) (open []system.Token, required bool, err error)
	DropTokens(ctx context.Context) error
	// Snapshot writes a snapshot of this node's state now and cuts its log.
	Snapshot(ctx context.Context) error
	// Audit compares the states of all members at one log index; on any node. A node
	// whose state differs serves no more.
	Audit(ctx context.Context) (api.AuditReport, error)
	// Rebuild replaces a node's state by the leader's, this one's with id ""; on any
	// node. It returns once the node serves again, or a *api.RefusedError.
	Rebuild(ctx context.Context, id string) error
	// LastSnapshot is when the last one was finished, Unix seconds; 0 for never.
	LastSnapshot() int64
	// Holders returns, on the leader, how many other members have the log up to an index on
	// their disks. AwaitHolders calls tell once that many have it, or once this node no
	// longer leads; tell must not wait. Both are local: the followers' answers tell.
	Holders(index uint64) (int, error)
	AwaitHolders(index uint64, want int, tell func()) (stop func())
	// AskHolders is Holders on any node. The leader answers once there are that many, or after a
	// while.
	AskHolders(ctx context.Context, index uint64, want int) (int, error)
	// Local is what this node knows about itself; it asks nobody.
	Local() api.Local
	// SlowEntry reports whether this node is stuck in a log entry. It never waits.
	SlowEntry() api.SlowEntry
	// Ports returns a member's further addresses for clients, as far as it has told them.
	Ports(id string) api.Ports
	// Changed returns a channel that is closed when the leader or the members may have
	// changed, or which of them answer.
	Changed() <-chan struct{}
	// Refer tells members that SENTINEL names them to a client on a host, and returns when
	// they know, or after a moment. Referred is what this node was told just now.
	Refer(ctx context.Context, ids []string, host string, as api.Referral)
	Referred(host string) api.Referral
}
