// Package httpapi serves a node's HTTP API: keys, commands, membership, backups, the change feed,
// health checks and metrics. Key requests run as Redis commands. The package knows nothing about Raft,
// RESP connections or storage.
package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/httpapi/upstash"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
)

// Executor runs a command on behalf of a user. It is safe for concurrent use. Canceling ctx aborts
// a read, but not a write that has started.
type Executor interface {
	Do(ctx context.Context, user string, args ...[]byte) (resp.Value, error)
	// DoAt runs a read at the given consistency level and reports how it was served.
	DoAt(ctx context.Context, user string, level api.Level, args ...[]byte) (resp.Value, api.Reading, error)
}

// Cluster provides cluster status and membership changes. server.Replicator implements it.
type Cluster interface {
	// Leader returns the leader and its advertised addresses. self reports whether it is this node.
	Leader() (m system.Member, self, ok bool)
	// FollowerBarrier waits until this node can serve a linearizable read.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Status(ctx context.Context) api.Status
	// SlowEntry returns the log entry that is stalling this node, if any. It never blocks.
	SlowEntry() api.SlowEntry
	// HungColdIO returns how long a read or write of a cold file has been hanging, or 0. It never blocks.
	HungColdIO() time.Duration
	// CommitsStalled reports whether the leader is known to be unable to commit. It never blocks.
	CommitsStalled() bool
	// Members returns all members, from local state.
	Members() []api.MemberStatus
	Join(ctx context.Context, r api.JoinRequest) error
	Leave(ctx context.Context, id string) error
	// ForceLeave is like Leave but proceeds even if no quorum would remain.
	ForceLeave(ctx context.Context, id string) error
	// SafeToStop returns nil if the cluster keeps its quorum without this node. Otherwise it
	// returns an *api.RefusedError, with Final set if waiting will not help.
	SafeToStop(ctx context.Context) error
}

// Options configures a Server. Every field except Commands, CheckStanding, Rebuilding, Events, AuditLog, AuditLogin, CertificateUser, Buffers and Secure is required.
type Options struct {
	Executor Executor
	Commands upstash.Executor
	Cluster  Cluster
	Backups  *backup.Source
	// Diagnose judges the cluster, for GET /status.
	Diagnose func() diagnosis.Report
	Events   *events.Timeline
	AuditLog *auditlog.Log
	// AuditLogin records a login with a password. It is required with AuditLog.
	AuditLogin func(method, user, client string, ok bool)
	// CertificateUser returns the user that a connection's client certificate names, or "". first is set until a call has
	// succeeded for that connection.
	CertificateUser func(nc net.Conn, first bool) (user string, err error)
	// CheckStanding returns the reason why the node serves no data although its group has a leader, or nil.
	CheckStanding func(ctx context.Context) error
	// Rebuilding reports whether the node still rebuilds its search indexes after a start or a snapshot.
	Rebuilding func(replaying bool) bool
	// Metrics handles GET /metrics.
	Metrics http.Handler
	// Console, if set, wraps the API's handler to add the web console's routes.
	Console func(api http.Handler) http.Handler
	// Denies reports whether protected mode rejects the client with the given host:port address.
	Denies func(client string) bool
	Users  Users
	Feeds  Feeds
	// MaxValue returns the maximum value size for a key of the given length, in bytes.
	MaxValue func(key int) int64
	// CheckID and CheckAddress validate a node ID and a Raft address. Their errors are single
	// lines.
	CheckID, CheckAddress func(string) error
	// Secure means that the listeners use TLS, on this and all other nodes.
	Secure bool
	// MaxConnections limits the number of open connections.
	MaxConnections int
	// MaxBodies limits the total size of request bodies in memory, in bytes.
	MaxBodies int64
	// Buffers, if set, is charged for the responses that clients have not read yet.
	Buffers *conn.BufferMemory
	Logger  *slog.Logger
}

// Request timeouts. Some are long because a join waits for the new node to catch up.
const (
	headerTimeout  = 10 * time.Second
	readTimeout    = 2 * time.Minute
	idleTimeout    = 2 * time.Minute
	commandTimeout = 30 * time.Second
	memberTimeout  = 2 * time.Minute
	statusTimeout  = time.Second
	readyTimeout   = 2 * time.Second
)

// maxHeaderBytes limits the combined size of the request line, which contains the key, and the
// headers. net/http allows 4 KiB more. With its default of 1 MiB, 10,000 unauthenticated clients
// could consume 10 GB.
const maxHeaderBytes = 64 << 10

// Server is the HTTP API server.
type Server struct {
	Options
	http    http.Server
	bodies  *request.LargeCommandMemory
	handler http.Handler
	routes  []route
	// stopping is canceled by Shutdown, to end streaming responses.
	stopping context.Context
}

// New returns a Server. Call Serve to accept requests.
func New(o Options) *Server {
	s := &Server{Options: o, bodies: request.NewLargeCommandMemory(o.MaxBodies, time.Now)}
	s.routes = s.makeRoutes()
	s.handler = http.HandlerFunc(s.dispatch)
	if o.Console != nil {
		s.handler = o.Console(s.handler)
	}
	s.http = http.Server{
		Handler:           s,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       withConn,
		ConnState:         onConnState,
		// OPTIONS * gets a 404 like any unknown path.
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}
	stopping, stop := context.WithCancel(context.Background())
	s.stopping = stopping
	s.http.RegisterOnShutdown(stop)
	return s
}

// Serve serves requests on ln. It returns nil after Shutdown.
func (s *Server) Serve(ln net.Listener) error {
	if err := s.http.Serve(limit(queueingListener{ln, s.Buffers}, s.MaxConnections)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Shutdown stops accepting requests and waits for those in flight. When ctx is done, it closes
// their connections.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		s.http.Close()
	}
	return err
}

// LimitBodies replaces Options.MaxBodies. It is safe for concurrent use.
func (s *Server) LimitBodies(bytes int64) { s.bodies.SetLimit(bytes) }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	enterHandler(r)
	defer queueOutput(r)()
	body := &budgetedBody{ReadCloser: r.Body, budget: s.bodies}
	defer body.release()
	r.Body = body
	s.handler.ServeHTTP(w, r)
}

// rejectQuery rejects a request that has query parameters and reports whether it did. Ignoring them
// could do something the client did not intend.
func rejectQuery(w http.ResponseWriter, r *http.Request, hint string) bool {
	if r.URL.RawQuery == "" && !r.URL.ForceQuery {
		return false
	}
	writeError(w, http.StatusBadRequest, "query parameters are not allowed; "+hint)
	return true
}

func rejectMethod(w http.ResponseWriter, r *http.Request, allowed ...string) {
	list := strings.Join(allowed, ", ")
	w.Header().Set("Allow", list)
	writeError(w, http.StatusMethodNotAllowed, "method "+r.Method+" is not allowed here; use "+list)
}
