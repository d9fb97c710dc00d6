// Package server listens for clients. Each connection gets a session, which takes its requests
// to the log or the keyspace (server/session) and runs the commands about connection, node and
// cluster (server/commands). The package knows no Raft: everything that concerns other nodes
// goes through the Replicator.
package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/latency"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/slowlog"
	"github.com/raftkv/raftkv/server/stats"
	"github.com/raftkv/raftkv/server/tracking"
	"github.com/raftkv/raftkv/server/users"
)

// Replicator is the way to the other nodes. *cluster.Node is one.
type Replicator interface {
	session.Replicator
	commands.Cluster
}

// Options are what a Server needs to know when it is made.
type Options struct {
	// Process is what commands show of the process, and may do to it.
	commands.Process
	NodeID   string
	Settings *settings.Settings // nil: the defaults
	Slowlog  *slowlog.Log       // nil: one with Redis's defaults
	Latency  *latency.Monitor   // nil: one that only commands tell of what takes long
	// Notify is notify-keyspace-events until the cluster has its own.
	Notify fsm.Class
	// RequirePass is the default user's password as long as the log has none; empty means no
	// password.
	RequirePass string
	// UsersFile is where the node keeps the users that were last in force; empty means
	// nowhere.
	UsersFile string
	// Face is that of the main port, and of HTTP.
	Face session.Face
	// DebugCommand is enable-debug-command: yes, local, or anything else for no.
	DebugCommand string
	// Wrote, if set, is called with how long the client waited for each write. Writes in a
	// pipeline take as long as the whole pipeline. It is called often.
	Wrote  func(took time.Duration)
	Logger *slog.Logger     // nil: slog.Default()
	Now    func() time.Time // nil: time.Now
}

// Server accepts connections and runs their commands.
type Server struct {
	shared   *session.Shared
	commands *commands.Server
	cut      context.CancelFunc // cuts connections
	stop     context.CancelFunc // begins to stop
	work     sync.WaitGroup     // sessions and background work

	refusals chan struct{} // has one value for each TLS client that is being turned away

	mu        sync.Mutex
	listeners []net.Listener // guarded by mu
	main      net.Listener   // guarded by mu: the first one of the main port
	closed    bool           // guarded by mu: no new listener and no new session
}

// New returns a Server that is not yet listening.
func New(o Options, rep Replicator, m *fsm.Machine) *Server {
	if o.Settings == nil {
		o.Settings = settings.New()
	}
	if o.Slowlog == nil {
		o.Slowlog = slowlog.New(10000, 128)
	}
	if o.Latency == nil {
		o.Latency = new(latency.Monitor)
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
	s := &Server{refusals: make(chan struct{}, maxRefusals)}
	s.shared = &session.Shared{
		NodeID: o.NodeID, Replicator: rep, Machine: m, Settings: o.Settings, Stats: stats.New(now), Slowlog: o.Slowlog, Latency: o.Latency,
		Log: o.Logger, Now: o.Now, Started: now, Face: o.Face, Debug: o.DebugCommand, Wrote: o.Wrote,
	}
	s.shared.Ports = func(id string) api.Ports { return rep.Ports(id) }
	s.shared.Referred = func(host string) api.Referral { return rep.Referred(host) }
	s.shared.Cut, s.cut = context.WithCancel(context.Background())
	s.shared.Stopping, s.stop = context.WithCancel(context.Background())
	s.shared.Tracking = tracking.New(tracking.Options{
		Listen: m.Listen, Find: s.shared.Clients.Find, MaxKeys: o.Settings.TrackedKeys.Load,
		Barrier: func(ctx context.Context) error {
			_, err := rep.FollowerBarrier(ctx)
			return err
		},
	})
	s.shared.Notify.Listened = func() bool { return s.shared.PubSub.Clients() > 0 }
	s.shared.Notify.Deliver, s.shared.Notify.Together = s.shared.PubSub.Deliver, s.shared.Together
	s.shared.Notify.Lost = func(n int) {
		o.Logger.Warn("keyspace notifications are dropped: changes come faster than they can be told", "dropped", n)
	}
	m.OnNotifications(o.Notify, s.shared.Notify.Tell)
	s.shared.Evictor = eviction.New(m, o.Settings, o.Now)
	s.commands = commands.New(o.Process, rep)
	s.commands.Exports = export.New(m, rep, o.Settings)
	s.commands.Exports.ShareFiles(o.Backups.Turns())
	s.commands.Listening, s.commands.Background = s.listening, s.background
	s.shared.Declare(s.commands.Commands())
	s.shared.Users = users.New(users.Options{Commands: s.shared.Catalog.All, Password: o.RequirePass, File: o.UsersFile, Logger: o.Logger})
	o.Settings.MaxCommand.TakesPieces = m.TakesPieces
	m.OnUsers(s.shared.Users.Learn)
	started := time.Now()
	m.Time(func() int64 { return int64(time.Since(started)) })
	return s
}

// ErrClosed is returned by Serve once Shutdown was called.
var ErrClosed = errors.New("server closed")

// Serve accepts connections to the main port from ln until Shutdown, and then returns ErrClosed.
// It may be called for several listeners at once. It closes ln.
func (s *Server) Serve(ln net.Listener) error {
	s.mu.Lock()
	if s.main == nil {
		s.main = ln
	}
	s.mu.Unlock()
	return s.ServeAt(session.Port{Face: s.shared.Face}, ln)
}

// ServeAt is Serve for a further port. All ports share the users and the limits.
func (s *Server) ServeAt(p session.Port, ln net.Listener) error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		ln.Close()
		return ErrClosed
	}
	if s.listeners = append(s.listeners, ln); len(s.listeners) == 1 {
		s.work.Go(func() { s.commands.Watch(s.shared.Stopping) })
		s.work.Go(func() { s.commands.TellEvents(s.shared) })
		s.work.Go(s.watchUsers)
		if schedule := s.commands.Schedule; schedule != nil {
			s.work.Go(func() { schedule.Run(s.shared.Stopping) })
		}
	}
	s.mu.Unlock()
	defer ln.Close()
	failures := 0
	for {
		conn, err := ln.Accept()
		if err == nil {
			if failures > 0 {
				s.shared.Log.Info("connections are accepted again", "failures", failures)
				failures = 0
			}
			s.welcome(p, conn)
			continue
		}
		if s.shared.Stopping.Err() != nil {
			return ErrClosed
		}
		if errors.Is(err, net.ErrClosed) {
			return err
		}
		// Most likely there are no file descriptors left. A busy loop would make that worse,
		// and a line in the log for each attempt would fill it.
		if failures++; failures == 1 {
			s.shared.Log.Warn("cannot accept a connection; trying again", "error", err)
		}
		if !s.sleep(min(5*time.Millisecond<<min(failures-1, 8), time.Second)) {
			return ErrClosed
		}
	}
}

// sleep waits, and returns false once the server is stopping.
func (s *Server) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.shared.Stopping.Done():
		return false
	}
}

// welcome makes a session of an accepted connection, or refuses it as Redis does.
func (s *Server) welcome(p session.Port, conn net.Conn) {
	switch {
	case s.shared.Clients.Open() >= s.shared.Settings.MaxClients.Load():
		s.turnAway(conn, errMaxClients)
		return
	case s.Denies(conn.RemoteAddr().String()):
		s.turnAway(conn, errDenied)
		return
	}
	s.setKeepAlive(conn)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		conn.Close()
		return
	}
	s.work.Add(1)
	s.mu.Unlock()
	s.shared.Stats.Connections.Add(1)
	s.shared.ServeAt(p, conn, s.work.Done)
}

// turnAway closes an accepted connection with an error that says why.
func (s *Server) turnAway(conn net.Conn, why resp.Error) {
	s.shared.Stats.Rejected.Add(1)
	say := func(within time.Duration) {
		_ = conn.SetDeadline(time.Now().Add(within))
		_, _ = conn.Write([]byte("-" + why + "\r\n"))
		conn.Close()
	}
	if _, secret := conn.(interface{ Shaken() bool }); !secret {
		say(100 * time.Millisecond) // a fresh socket's send buffer takes this without waiting
		return
	}
	// With TLS the client has to speak first. Another goroutine waits for that, but only for
	// so many clients at once.
	select {
	case s.refusals <- struct{}{}:
		go func() {
			defer func() { <-s.refusals }()
			say(time.Second)
		}()
	default:
		conn.Close()
	}
}

// maxRefusals is how many TLS clients at once are told why they are turned away.
const maxRefusals = 64

func (s *Server) setKeepAlive(conn net.Conn) {
	tcp, ok := session.TCP(conn)
	if !ok {
		return
	}
	every := time.Duration(s.shared.Settings.KeepAlive.Load()) * time.Second
	if every <= 0 {
		_ = tcp.SetKeepAlive(false)
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: every, Interval: every / 3, Count: 3})
}

// listening is where the main port listens; zero where that is not TCP.
func (s *Server) listening() net.TCPAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.main != nil {
		if addr, ok := s.main.Addr().(*net.TCPAddr); ok {
			return *addr
		}
	}
	return net.TCPAddr{}
}

// background runs fn, which Shutdown waits for; not once Shutdown has begun.
func (s *Server) background(fn func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.work.Go(fn)
	return true
}

// Shutdown stops accepting, waits until the running pipelines have ended and their replies
// are written, and closes the connections. If ctx ends first, it cuts the connections that
// are left and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	listeners := s.listeners
	s.listeners = nil
	s.mu.Unlock()
	s.stop()
	for _, ln := range listeners {
		ln.Close()
	}
	for _, client := range s.shared.Clients.All() {
		client.Wake()
	}
	done := make(chan struct{})
	go func() {
		s.work.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.cut()
		return nil
	case <-ctx.Done():
	}
	s.cut()
	for _, client := range s.shared.Clients.All() {
		client.Kill()
	}
	return ctx.Err()
}
