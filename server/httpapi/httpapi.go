// Package httpapi is the HTTP side of a node: keys, membership, health and metrics. Its
// commands run in the same way as those of Redis clients. It knows nothing of Raft, of Redis
// connections, or of how keys are stored.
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
	"github.com/raftkv/raftkv/server/backup"
)

// Executor runs one command for a user and returns its reply. It is safe for concurrent use.
// When ctx ends, a read is cancelled, but a write that has begun is not.
type Executor interface {
	Do(ctx context.Context, user string, args ...[]byte) (resp.Value, error)
	// DoAt is Do for a read at a level. It tells how that was done.
	DoAt(ctx context.Context, user string, level api.Level, args ...[]byte) (resp.Value, api.Reading, error)
}

// Cluster is what HTTP needs to know and do about other nodes; server.Replicator has it.
type Cluster interface {
	// Leader returns the leader with its advertised addresses. self says whether it is
	// this node.
	Leader() (m system.Member, self, ok bool)
	// FollowerBarrier returns without error once this node can answer a read.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Status(ctx context.Context) api.Status
	// SlowEntry reports whether this node is stuck in a log entry. It never waits.
	SlowEntry() api.SlowEntry
	// Members returns all members; cheap and local.
	Members() []api.MemberStatus
	Join(ctx context.Context, r api.JoinRequest) error
	Leave(ctx context.Context, id string) error
	// ForceLeave is Leave even if no quorum remains.
	ForceLeave(ctx context.Context, id string) error
	// SafeToStop returns nil if the cluster keeps its quorum without this node. Otherwise it returns
	// an *api.RefusedError, which is Final if there is no point in waiting.
	SafeToStop(ctx context.Context) error
}

// Options are what a Server needs. Every field except Secure is required.
type Options struct {
	Executor Executor
	Cluster  Cluster
	Backups  *backup.Source
	// Metrics answers GET /metrics.
	Metrics http.Handler
	// Denies reports whether protected mode refuses a client with that address, host:port.
	Denies func(client string) bool
	// Users checks who a client is, and what each user may do.
	Users Users
	Feeds Feeds
	// MaxValue returns the size in bytes of the largest value for a key of that many bytes.
	MaxValue func(key int) int64
	// CheckID and CheckAddress return one line that says why a node cannot have that id or
	// address, or nil.
	CheckID, CheckAddress func(string) error
	// Secure says that the listeners passed to Serve use TLS. Then those of the other
	// nodes do so too.
	Secure bool
	// MaxConnections limits the connections that are open at once.
	MaxConnections int
	// MaxBodies limits the memory for the bodies of all requests, in bytes.
	MaxBodies int64
	Logger    *slog.Logger
}

// How long a request may take. Some limits are long because a join waits until the new
// node has caught up.
const (
	headerTimeout  = 10 * time.Second
	readTimeout    = 2 * time.Minute
	writeTimeout   = 3 * time.Minute
	idleTimeout    = 2 * time.Minute
	commandTimeout = 30 * time.Second
	memberTimeout  = 2 * time.Minute
	statusTimeout  = time.Second
	readyTimeout   = 2 * time.Second
)

// headerBytes limits a request's first line, which contains the key, and its headers. The
// library adds 4 KiB. With its default of a megabyte, ten thousand strangers could use
// ten gigabytes.
const headerBytes = 64 << 10

// Server answers HTTP requests.
type Server struct {
	Options
	http    http.Server
	bodies  budget
	handler http.Handler
	routes  []route
	// stopping ends with Shutdown, and with it the answers that never end by themselves.
	stopping context.Context
}

// New returns a Server. It does not listen until Serve.
func New(o Options) *Server {
	s := &Server{Options: o}
	s.routes = s.makeRoutes()
	s.bodies.most = o.MaxBodies
	// A web page must not change anything on a node that runs on the visitor's machine.
	// Browsers say which page a request comes from; other clients do not.
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusForbidden, "web pages from another origin may not change anything here")
	}))
	s.handler = protection.Handler(http.HandlerFunc(s.answer))
	s.http = http.Server{
		Handler:           s,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytes,
		ConnContext:       noteConn,
		ConnState:         noteState,
		// OPTIONS * gets a 404 like all other unknown paths.
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}
	stopping, stop := context.WithCancel(context.Background())
	s.stopping = stopping
	s.http.RegisterOnShutdown(stop)
	return s
}

// Serve answers requests on ln until Shutdown. Then it returns nil.
func (s *Server) Serve(ln net.Listener) error {
	if err := s.http.Serve(limit(ln, s.MaxConnections)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Shutdown accepts no more requests. It waits for the running ones until ctx ends, then
// closes their connections.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		s.http.Close()
	}
	return err
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	begin(r)
	body := s.bodies.of(r.Body)
	defer body.release()
	r.Body = body
	s.handler.ServeHTTP(w, r)
}

// refuseQuery refuses a request with query parameters, and then returns true. If they
// were ignored, the request might do something else than the client meant.
func refuseQuery(w http.ResponseWriter, r *http.Request, hint string) bool {
	if r.URL.RawQuery == "" && !r.URL.ForceQuery {
		return false
	}
	writeError(w, http.StatusBadRequest, "query parameters are not allowed; "+hint)
	return true
}

func refuseMethod(w http.ResponseWriter, r *http.Request, allowed ...string) {
	list := strings.Join(allowed, ", ")
	w.Header().Set("Allow", list)
	writeError(w, http.StatusMethodNotAllowed, "method "+r.Method+" is not allowed here; use "+list)
}
