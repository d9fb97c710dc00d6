// Package server accepts RESP clients on a redcon.Server and wires together the packages that serve
// them: server/session dispatches commands, server/internal/pipeline runs data commands, and server/commands
// implements the rest. The package knows nothing about Raft; it reaches other nodes through the
// Replicator. See DESIGN.md.
package server

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/internal/configedit"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/search/ftcommands"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// Replicator is the union of the small interfaces through which the server's packages use the
// cluster. It exists only for wiring. *cluster.Node implements it.
type Replicator interface {
	session.Replicator
	commands.Cluster
}

// Options configures a Server.
type Options struct {
	// Process describes and controls the enclosing process.
	commands.Process
	NodeID  string
	Queries api.Queries // nil means that there are no other members
	Groups  api.Groups  // nil means that the cluster cannot be sharded
	Tunnels api.Tunnels // set along with Groups
	// RoutesHTTP makes the HTTP API serve the slots of other groups, as it does in standalone mode.
	RoutesHTTP bool
	// Group is the name that the node is configured to bootstrap its group with, if any.
	Group    string
	Settings *settings.Settings // nil means the default settings
	Latency  *latency.Monitor   // nil means a new monitor, which sees only command latencies
	// OnMembership subscribes to the node's membership. nil means that the server belongs to no node.
	OnMembership func(func(api.Membership))
	// OnDivergence, if set, subscribes to whether the node differs from its cluster.
	OnDivergence func(func(api.Divergence))
	// LoadsAsMember, if set, reports whether a state is the node's stored snapshot, and was taken after it joined.
	LoadsAsMember func(*system.State) bool
	// Describe, if set, adds what only the process knows to the node's report.
	Describe func(*diagnosis.Node)
	// Events is the node's timeline, or nil.
	Events *events.Timeline
	// AuditLog is the node's audit log, or nil.
	AuditLog *auditlog.Log
	// LeaderWait is how long a command waits for a slot that is moving; 0 means the default.
	LeaderWait time.Duration
	// RequirePass is the default user's password until one is set through the Raft log. Empty means
	// no password.
	RequirePass string
	// Inherited is the result of Server.Inherited before a promotion restarted the node.
	Inherited users.Restrictions
	// SentinelPass, or SentinelNoPass for no password, gives the Sentinel port a login of its own,
	// which may only discover the cluster.
	SentinelPass   string
	SentinelNoPass bool
	// UsersFile caches the most recent users across restarts. Empty disables the cache.
	UsersFile string
	// SearchDir holds the saved graphs of search indexes. Empty disables saving.
	SearchDir string
	// SearchErrorCodes starts the errors of search with Redis 8.8's codes.
	SearchErrorCodes bool
	// Keys encrypts the files that the server writes; nil means plaintext.
	Keys *keyring.Keyring
	// Mode is the kind of Redis server that the main port and the HTTP API imitate.
	Mode session.Mode
	// DebugCommand is the enable-debug-command setting: "yes" or "local". Any other value disables
	// DEBUG.
	DebugCommand string
	// OnWrite, if set, is called on the hot path with the latency of n writes. Every write in a
	// batch reports the latency of the whole batch.
	OnWrite func(n int, took time.Duration)
	Logger  *slog.Logger     // nil means slog.Default()
	Now     func() time.Time // nil means time.Now
}

// A Server accepts client connections and runs their commands.
type Server struct {
	shared   *session.Shared
	commands *commands.Server
	search   *ftcommands.Commands
	abort    context.CancelFunc // cancels shared.Aborted
	stop     context.CancelFunc // cancels shared.Stopping
	work     sync.WaitGroup     // sessions and background goroutines

	// Configure sets these three, edits last.
	startup       Startup
	configuration *configedit.Configuration
	edits         atomic.Pointer[configedit.Tracker]

	settingsState    atomic.Pointer[system.State] // as of the last change of a setting
	settingsProposed chan struct{}                // see session.Shared.SettingsProposed

	rejecting chan struct{} // semaphore for TLS clients that are being rejected

	mu        sync.Mutex
	listeners []net.Listener // guarded by mu
	main      net.Listener   // guarded by mu; the first listener of the main port
	closed    bool           // guarded by mu; set by Shutdown
}

// New returns a Server that is not yet listening.
func New(o Options, rep Replicator, m *fsm.Machine) *Server {
	if o.Settings == nil {
		o.Settings = settings.New()
	}
	if o.Latency == nil {
		o.Latency = latency.NewMonitor(&o.Settings.LatencyThreshold)
	}
	hasPeers := o.Queries != nil
	if !hasPeers {
		o.Queries = &soleMember{id: o.NodeID}
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Wall == nil {
		o.Wall = o.Now
	}
	if o.Backups == nil {
		o.Backups = backup.NewSource(m, rep)
	}
	now := o.Now()
	s := &Server{rejecting: make(chan struct{}, maxTLSRejections), settingsProposed: make(chan struct{})}
	s.shared = &session.Shared{
		NodeID: o.NodeID, Queries: o.Queries, Machine: m, Settings: o.Settings, Stats: stats.New(now), Latency: o.Latency,
		Slowlog: slowlog.New(&o.Settings.SlowlogThreshold, &o.Settings.SlowlogLen),
		Log:     o.Logger, Now: o.Now, Wall: o.Wall, Started: now, Mode: o.Mode, Debug: o.DebugCommand, OnWrite: o.OnWrite,
	}
	s.shared.Events, s.shared.Groups, s.shared.Group = o.Events, o.Groups, o.Group
	s.shared.Tunnels, s.shared.RoutesHTTP = o.Tunnels, o.RoutesHTTP
	s.shared.Slowlog.MaxArgs, s.shared.Slowlog.MaxArgLen = &o.Settings.SlowlogArgs, &o.Settings.SlowlogArgLen
	s.shared.LeaderWait, s.shared.AuditLog = o.LeaderWait, o.AuditLog
	s.shared.KeyCosts.CPUTime = commands.CPUTime
	s.shared.Aborted, s.abort = context.WithCancel(context.Background())
	s.shared.Stopping, s.stop = context.WithCancel(context.Background())
	s.shared.Tracking = tracking.New(tracking.Options{
		Listen: m.Listen, MaxKeys: o.Settings.TrackedKeys.Load, FreeMemory: s.shared.BufferBudget().Free,
		Find: func(id int64) (tracking.Conn, bool) { return s.shared.Clients.Get(id) },
		Barrier: func(ctx context.Context) error {
			_, err := rep.FollowerBarrier(ctx)
			return err
		},
	})
	s.shared.Evictor = eviction.New(m, o.Settings, o.Now)
	s.shared.Evictor.Join(rep, o.Queries)
	if o.Memory != nil {
		s.shared.Evictor.WatchMemory(o.Memory)
	}
	if o.Groups != nil {
		serveResources(&o, rep, s.shared.Evictor.Policy)
	}
	s.commands = commands.New(o.Process, rep)
	s.commands.Exports = export.New(m, rep, o.Settings)
	s.commands.Exports.ShareFiles(o.Backups.Slots())
	s.commands.Listening, s.commands.Background = s.mainAddr, s.background
	s.commands.Inspect, s.commands.LargeKeys.Machine = s.newInspector(&o, rep), m
	s.search = ftcommands.New(s.shared)
	s.shared.Declare(s.sessionCommands())
	s.shared.Prepare(s.search.Preparations())
	s.shared.Users = users.New(users.Options{
		Commands: s.shared.Catalog.All, Password: o.RequirePass, File: o.UsersFile, Keys: o.Keys, Group: o.Group,
		LogLen: int(o.Settings.ACLLogLen.Load()), Logger: o.Logger,
	})
	if o.SentinelPass != "" || o.SentinelNoPass {
		s.shared.SentinelGuest = s.shared.Users.SentinelGuest(o.SentinelPass)
	}
	s.shared.Init(rep)
	s.shared.Spanner = newSpanner(s.shared)
	classes, _ := fsm.ParseClasses(o.Settings.Notify) // invalid letters disable notifications
	m.OnNotifications(classes, s.shared.Notify.Enqueue)
	s.commands.Search = s.startSearch(&o, rep)
	s.serveColdSurveys()
	if o.Groups != nil {
		s.commands.ServeOffsets(s.shared)
	}
	if hasPeers {
		s.shared.Clients.RandomizeIDs()
	}
	s.commands.Nodes = clusterwide.New(s.shared, func() bool { return rep.SlowEntry().Index != 0 }, s.commands.PrepareSetting(s.shared))
	o.Settings.MaxCommand.Chunking = m.AcceptsChunks
	s.trackUsers(&o)
	m.OnSettings(s.settingsState.Store)
	started := time.Now()
	m.SetClock(func() int64 { return int64(time.Since(started)) })
	return s
}

func (s *Server) sessionCommands() []session.Command {
	return append(s.commands.Commands(s.shared), s.search.Reads()...)
}

// mainAddr returns the address of the main port, or the zero value if it is not TCP.
func (s *Server) mainAddr() net.TCPAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.main != nil {
		if addr, ok := s.main.Addr().(*net.TCPAddr); ok {
			return *addr
		}
	}
	return net.TCPAddr{}
}

// background runs fn in a goroutine that Shutdown waits for. It returns false, without running fn,
// once Shutdown has begun.
func (s *Server) background(fn func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.work.Go(fn)
	return true
}

// Shutdown stops accepting connections, lets running pipelines finish and write their replies, and
// then closes the connections. If ctx expires first, Shutdown kills the remaining connections and
// returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	listeners := s.listeners
	s.listeners = nil
	s.mu.Unlock()
	s.stop()
	defer s.shared.TunnelListener.Close()
	defer s.shared.Router.Close()
	for _, ln := range listeners {
		ln.Close()
	}
	for _, client := range s.shared.Sessions() {
		client.Wake()
	}
	done := make(chan struct{})
	go func() {
		s.work.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.abort()
		s.drainTunnels(ctx)
		return nil
	case <-ctx.Done():
	}
	s.abort()
	for _, client := range s.shared.Sessions() {
		client.Kill()
	}
	return ctx.Err()
}
