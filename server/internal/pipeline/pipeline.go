// Package pipeline runs a client's data commands and writes their replies in order.
//
// A write passes through these files, in this order:
//
//	admit.go    check maxmemory and append the command to the Batch
//	batch.go    at Flush, ask route.Place where the batch runs
//	access.go   record the keys that it uses
//	propose.go  build proposals, submit them to the log and wait for the results
//	reply.go    write the replies
//	record.go   update statistics and feed MONITOR
//
// A batch without writes goes through read.go instead of propose.go. follower.go handles batches
// that a follower cannot propose. blocking.go and chain.go handle commands such as BLPOP, and
// messages.go handles PUBLISH. In a sharded cluster, order.go limits what may share a batch, slots.go
// takes out the commands that belong to other groups, and routed.go sends them there for a plain client.
//
// The package does not parse or dispatch commands, and knows nothing about Raft.
package pipeline

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/admission"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/cmdstats"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/keycost"
	"github.com/raftkv/raftkv/server/observe/monitor"
	"github.com/raftkv/raftkv/server/observe/topkeys"
	"github.com/raftkv/raftkv/server/users"
)

// A Log replicates writes.
type Log interface {
	// Submit queues proposals to be appended to the log in order, and returns immediately. Each
	// proposal's Done is called exactly once. If a proposal is refused, so are all later proposals
	// in ps. Without a known leader, proposals wait up to the leader timeout and then fail with
	// api.ErrNoLeader. Proposals with Forward set are sent to the leader. After an entry with an
	// Unserved command, the proposals that remain fail with api.ErrOutdated.
	Submit(ps []api.Proposal)
	// Wait submits a blocking command outside MULTI. Done is called exactly once, with:
	//   - a reply, if the command was served or refused;
	//   - neither reply nor error, if it was canceled and consumed nothing;
	//   - an error, as for Submit.
	// Any goroutine may call cancel, at any time and repeatedly. No entry created afterwards serves
	// the command; with Forward, no entry created after the leader learns of the cancellation. The
	// arguments must stay valid.
	Wait(p api.Proposal) (cancel func())
	// Forward runs a command on the leader, which may be this node, and returns the RESP reply.
	Forward(ctx context.Context, c api.Caller, args [][]byte) (reply []byte, err error)
	// Settled reports whether the leader has applied everything acknowledged in earlier terms. It
	// is cheap.
	Settled() bool
	// EntrySize returns the bytes of proposals that fit into one entry at present.
	EntrySize() int
}

// Barriers provides the read barriers that wait until the local state is recent enough to read.
type Barriers interface {
	// ReadBarrier waits until everything acknowledged before the call is applied locally, and
	// returns the leader's clock in Unix milliseconds. On a follower it returns
	// *api.NotLeaderError, or api.ErrNoLeader after the leader timeout.
	ReadBarrier(ctx context.Context) (now int64, err error)
	// FollowerBarrier is like ReadBarrier but works on any node, by asking the leader for a read
	// index. If the leader runs an older version, now is the latest timestamp in the log.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	// Freshness returns an upper bound on the staleness of the local state, without blocking. If
	// the staleness exceeds renew, it starts a barrier in the background. It fails if the node
	// cannot serve reads.
	Freshness(renew time.Duration) (api.Freshness, error)
	// Tick waits until an entry with a timestamp of at least now has been applied, which expires
	// the keys that are due, or until the leader changes.
	Tick(ctx context.Context, now int64) error
}

// A Notifier sends best-effort notifications to other nodes without blocking.
type Notifier interface {
	// Used reports a key access to the leader, for its eviction policy.
	Used(db int, key []byte)
	// Post publishes a pub/sub message.
	Post(m api.Message)
}

// Config is the state shared by all batches of a server.
type Config struct {
	Log        Log
	Barriers   Barriers
	Leader     route.LeaderSource
	Notifier   Notifier
	Machine    *fsm.Machine
	Users      *users.Users
	Auth       *auth.Authority
	Evictor    *eviction.Evictor
	Admission  *admission.Controller
	KeyWatcher *block.KeyWatcher
	Recorder   *cmdstats.Recorder
	Monitors   *monitor.Hub
	HotKeys    *topkeys.Hot
	KeyCosts   *keycost.Tracker
	Events     *events.Timeline // may be nil
	AuditLog   *auditlog.Log    // may be nil
	Buffers    *conn.BufferMemory
	Router     *router.Router
	Changes    *router.Feeds // the invalidations of other groups
	Logger     *slog.Logger
	Now        func() time.Time
	Wall       func() time.Time // the clock that clients see
	// LargeCommands is the budget that split commands are charged to.
	LargeCommands *request.LargeCommandMemory
	// ScriptReads is a semaphore for reads that run a script. Any script may take seconds and pin
	// memory meanwhile, so its size should be the number of CPUs.
	ScriptReads chan struct{}

	scriptCosts    scriptCosts
	foreignScripts foreignScripts
	auditScripts   atomic.Bool // scripts need an origin; see UseSettings
	workspaces     workspacePools
}

// Session is the session that a Batch belongs to.
type Session interface {
	// Context is canceled when the session is killed.
	Context() context.Context
	// PipelineIndex returns the position in its pipeline of the command that is being dispatched.
	PipelineIndex() int
	// Quit closes the connection after the pending replies.
	Quit()
	// FlushOutput writes the pending replies and messages before a long wait.
	FlushOutput() error
	// SendMessages publishes, in order, the messages that have no Err yet. It sets their receivers or Err.
	SendMessages(ps []Publication)
}

// A Client is the per-session state that a Batch works with.
type Client struct {
	Session  Session
	Info     *clients.Client
	Identity *auth.Identity
	Route    *route.Route
	Tracker  *Tracker
	Waiter   *block.Waiter
	In       *conn.Reader // nil without a connection
	Out      *conn.Writer
	// Recorder records the client's commands. Config.Recorder records those that its scripts run.
	Recorder *cmdstats.Recorder
	// Evict disconnects the client because others need its memory. It is nil without a connection.
	Evict func()
	// Lease covers the writes of a client that waits at another node. Otherwise it is nil.
	Lease *lease.Lease
}
