package session

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/admission"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/internal/notify"
	"github.com/raftkv/raftkv/server/internal/pause"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/routed"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/internal/tunnel"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/cmdstats"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/keycost"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/monitor"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/observe/topkeys"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
	"golang.org/x/time/rate"
)

// largeCommandBudget is the total memory that large commands may use between arrival and reply.
const largeCommandBudget = 1 << 30

// A Broadcaster distributes pub/sub messages across the cluster.
type Broadcaster interface {
	// Publish delivers ms consecutively to the subscribers on all nodes, in a single global order. It
	// returns once local subscribers have the messages, and sets Receivers and Remote. After an error,
	// no message was sent.
	Publish(ctx context.Context, ms []api.Message) error
	// Listen waits until this node will receive all future messages for k. Without a leader it gives
	// up after a short time. Call it after a client subscribes.
	Listen(ctx context.Context, k api.SubscriptionKind)
}

// Replicator is the union of the interfaces through which a session's components use the cluster.
type Replicator interface {
	pipeline.Log
	pipeline.Barriers
	pipeline.Notifier
	route.Topology
	auth.Cluster
	Broadcaster
}

// Shared is the state common to all sessions of a server. Set its fields and then call Declare and
// Init. The fields must not be replaced once a session exists.
type Shared struct {
	NodeID   string
	Group    string // the value of --group
	Queries  api.Queries
	Groups   api.Groups  // may be nil if the cluster is not sharded
	Tunnels  api.Tunnels // likewise
	Machine  *fsm.Machine
	Settings *settings.Settings
	Users    *users.Users
	Tracking *tracking.Table
	Evictor  *eviction.Evictor
	Stats    *stats.Stats
	Slowlog  *slowlog.Log
	Events   *events.Timeline // may be nil
	AuditLog *auditlog.Log    // may be nil
	Latency  *latency.Monitor
	Log      *slog.Logger
	Now      func() time.Time
	Wall     func() time.Time // the clock that clients see
	Started  time.Time
	Loader   Loader // nil if the state is restored before clients are served

	// ConfiguresUser, if set, reports whether a member's configuration has a user. It is set before any command runs.
	ConfiguresUser func(name string) bool
	// SettingsProposed is set at startup if the node has a configuration, whose edits and settings it may have to propose. It is closed soon after the node
	// has caught up.
	SettingsProposed atomic.Pointer[chan struct{}]

	// Mode is the kind of Redis server that the main port and the HTTP API imitate.
	Mode Mode
	// RoutesHTTP makes the HTTP API serve the slots of other groups even in cluster mode.
	RoutesHTTP bool
	// LeaderWait is how long a command waits for a slot that is moving; 0 means the default.
	LeaderWait time.Duration
	// Debug is the enable-debug-command setting: "yes" or "local". Any other value disables DEBUG.
	Debug string
	// SentinelGuest, if set, replaces the default user on the Sentinel port.
	SentinelGuest *users.Account
	// OnWrite, if set, is called on the hot path with the latency of n writes.
	OnWrite func(n int, took time.Duration)

	Stopping context.Context // canceled when shutdown begins
	Aborted  context.Context // canceled when shutdown kills the remaining connections

	Catalog    *catalog.Commands // set by Declare
	Replicator Replicator        // set by SetReplicator
	Spanner    Spanner           // must be set before the first session, unless the cluster cannot have slots
	Home       *home.Link        // set by Init
	Router     *router.Router    // set by Init
	// TunnelListener yields the connections for ConnectRouted. It is set by Init.
	TunnelListener *tunnel.Listener
	Auth           auth.Authority
	Admission      admission.Controller
	Clients        clients.Registry[*Session]
	Routed         clients.Registry[*Session] // the sessions of routers, which Clients omits
	Census         clients.Census
	routedCensus   clients.Census // of Routed
	PubSub         pubsub.Table
	Notify         notify.Sender
	Pause          pause.Gate
	Sleep          pause.Sleep
	HotKeys        topkeys.Hot     // always on, for RAFT.INSPECT HOTKEYS
	KeyCosts       keycost.Tracker // for HOTKEYS

	commands          *commandTable
	preparations      map[string]Preparation
	source            router.Source // this group's events, for other groups
	changes, messages *router.Feeds // other groups' events
	monitors          monitor.Hub
	recorder          cmdstats.Recorder
	routedRecorder    cmdstats.Recorder // discards the statistics, which the client's own node keeps
	keyWatcher        block.KeyWatcher
	pushWriter        conn.PushWriter
	buffers           conn.BufferMemory
	readerConfig      conn.ReaderConfig
	routeConfig       route.Config
	routedNode        routed.Node
	blockConfig       block.Config
	batchConfig       pipeline.Config

	enforced         atomic.Pointer[users.Table] // the users as of the last EnforceUsers
	enforceMu        sync.Mutex                  // makes EnforceUsers wait for the changes that another call has taken
	newClients       newClients
	wakeups          wakeups
	committing       chan struct{} // a lock; see commitChange
	staleUsers       atomic.Bool   // during loading, the leader reported a different ACL revision
	diskStuck        atomic.Bool   // see SetDiskStuck
	limitingClients  atomic.Bool   // the goroutine of LimitClients is running
	crossProtocolLog *rate.Limiter
}

// Declare registers the session commands and builds the Catalog.
func (sh *Shared) Declare(list []Command) {
	data := sh.Machine.Specs()
	sh.commands = newCommandTable(list, data)
	decls := make([]spec.Command, 0, len(list))
	for _, c := range sh.commands.byName.All() {
		decls = append(decls, c.Command)
	}
	sh.Catalog = catalog.New(decls, data)
	sh.Auth.Catalog, sh.recorder.Catalog = sh.Catalog, sh.Catalog
}

// Init wires up the components. Call it after Declare and before the first session.
func (sh *Shared) Init(rep Replicator) {
	sh.Auth = auth.Authority{NodeID: sh.NodeID, Users: sh.Users, Catalog: sh.Catalog, Now: sh.Now, Stopping: sh.Stopping, AuditLog: sh.AuditLog}
	sh.Auth.Init()
	sh.Users.Commands.Lookup, sh.committing = sh.Catalog.Lookup, make(chan struct{}, 1)
	sh.Admission = admission.Controller{Machine: sh.Machine, Settings: sh.Settings, Evictor: sh.Evictor}
	sh.monitors = monitor.Hub{Now: sh.Now}
	sh.recorder = cmdstats.Recorder{Stats: sh.Stats, Slowlog: sh.Slowlog, Latency: sh.Latency, Catalog: sh.Catalog, Now: sh.Now, OnWrite: sh.OnWrite}
	sh.routedRecorder = sh.recorder
	sh.routedRecorder.Stats, sh.routedRecorder.OnWrite = stats.New(sh.Now()), nil
	sh.keyWatcher = block.KeyWatcher{Machine: sh.Machine, Context: sh.Aborted}
	sh.Machine.SetCaptures(&sh.keyWatcher.Captures)
	sh.readerConfig = conn.ReaderConfig{Settings: sh.Settings, LargeCommands: request.NewLargeCommandMemory(largeCommandBudget, sh.Now), Stopping: sh.Stopping}
	sh.readerConfig.Buffers, sh.buffers.Largest, sh.buffers.Shed = &sh.buffers, sh.largestClient, sh.ShedClients
	sh.buffers.Draining, sh.buffers.Fits = sh.buffersAwaitLog, sh.fitsHeap
	sh.routeConfig = route.Config{NodeID: sh.NodeID, Machine: sh.Machine, Settings: sh.Settings, Log: sh.Log, LeaderWait: sh.LeaderWait}
	sh.routeConfig.Init()
	sh.PubSub.Unenforced = sh.unenforced
	sh.initRouter()
	sh.initNotify()
	sh.routedNode = routed.Node{Machine: sh.Machine, Catalog: sh.Catalog, Source: &sh.source, SendNotifications: sh.Notify.Send}
	sh.Machine.OnShards(sh.keyWatcher.OnShards)
	sh.Machine.OnShards(sh.notifyOfMoves)
	sh.blockConfig = block.Config{Users: sh.Users, Stopping: sh.Stopping, Now: sh.Now}
	sh.batchConfig = pipeline.Config{
		Machine: sh.Machine, Users: sh.Users, Auth: &sh.Auth, Evictor: sh.Evictor, Admission: &sh.Admission, KeyWatcher: &sh.keyWatcher,
		Recorder: &sh.recorder, Monitors: &sh.monitors, Logger: sh.Log, Now: sh.Now, Wall: sh.Wall,
		ScriptReads: make(chan struct{}, runtime.NumCPU()), HotKeys: &sh.HotKeys, KeyCosts: &sh.KeyCosts,
		Events: sh.Events, AuditLog: sh.AuditLog, Buffers: &sh.buffers,
		Router: sh.Router, Changes: sh.changes, LargeCommands: sh.LargeCommands(),
	}
	sh.Machine.OnSettings(sh.batchConfig.UseSettings)
	sh.crossProtocolLog = rate.NewLimiter(rate.Every(time.Minute), 1)
	sh.SetReplicator(rep)
	sh.Home = sh.newHomeLink()
	sh.Auth.SyncHome = sh.Home.TrySync
	sh.LimitClients()
}

func (sh *Shared) newHomeLink() *home.Link {
	return home.New(home.Config{
		Group: sh.Group, Groups: sh.Groups, Replica: sh.Replicator, Machine: sh.Machine, Users: sh.Users, Log: sh.Log,
		Leads:   func() bool { _, self, _ := sh.Replicator.Leader(); return self },
		Execute: sh.RunForwarded, OnPoll: sh.Auth.RecordContact,
		Settle: func(ctx context.Context) error { return sh.Auth.Peers.Settle(ctx) },
		Submit: func(args [][]byte) ([]byte, error) {
			defer sh.EnforceUsers()
			return pipeline.SubmitSystem(sh.Replicator, api.Command{Args: args})
		},
	})
}

// SetReplicator gives each component its view of the cluster. No command may be running.
func (sh *Shared) SetReplicator(rep Replicator) {
	sh.Replicator, sh.Auth.Cluster, sh.keyWatcher.Cluster, sh.routeConfig.Topology = rep, rep, rep, rep
	sh.routedNode.Cluster = rep
	c := &sh.batchConfig
	c.Log, c.Barriers, c.Leader, c.Notifier = rep, rep, rep, rep
	sh.readerConfig.EntrySize = func() int { return c.Log.EntrySize() }
}

// Deliver sends published messages to this node's subscribers and sets each message's Receivers.
// Messages for the same client share one write.
func (sh *Shared) Deliver(ms []api.Message) {
	if len(ms) > 1 {
		sh.pushWriter.Cork()
		defer sh.pushWriter.UncorkAsync()
	}
	for i := range ms {
		m := &ms[i]
		if m.Shard {
			sh.source.Messages.Publish(m)
			m.Receivers = sh.PubSub.DeliverShard(m.Channel, m.Payload, m.Client)
		} else {
			m.Receivers = sh.PubSub.Deliver(m.Channel, m.Payload, m.Client)
		}
		if m.OnDelivery != nil {
			m.OnDelivery(m.Receivers + m.Remote)
		}
	}
}

// LargeCommands returns the memory budget of large commands.
func (sh *Shared) LargeCommands() *request.LargeCommandMemory { return sh.readerConfig.LargeCommands }

// Monitors returns the set of clients that have sent MONITOR.
func (sh *Shared) Monitors() *monitor.Hub { return &sh.monitors }

// Coalesce calls deliver and combines the messages it pushes into one write per client.
func (sh *Shared) Coalesce(deliver func()) {
	sh.pushWriter.Cork()
	defer sh.pushWriter.Uncork()
	deliver()
}

// warnCrossProtocol logs Redis's warning, rate-limited so that an attacker cannot fill the log.
func (sh *Shared) warnCrossProtocol(addr string) {
	if sh.crossProtocolLog.AllowN(sh.Now(), 1) {
		sh.Log.Warn("Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "+
			"This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis instance. Connection aborted.",
			"client", addr)
	}
}

// ObserveLeader calls route.Config.ObserveLeader for the sessions' routes.
func (sh *Shared) ObserveLeader(self, known bool) { sh.routeConfig.ObserveLeader(self, known) }
