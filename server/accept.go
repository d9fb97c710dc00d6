package server

import (
	"cmp"
	"errors"
	"net"
	"time"

	"github.com/tidwall/redcon"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/session"
)

// maxTLSRejections limits how many TLS clients can be sent a rejection error at the same time.
const maxTLSRejections = 64

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("server closed")

// Serve accepts connections to the main port on ln until Shutdown, then closes ln and returns
// ErrClosed. It may be called concurrently for several listeners.
func (s *Server) Serve(ln net.Listener) error {
	s.mu.Lock()
	if s.main == nil {
		s.main = ln
	}
	s.mu.Unlock()
	return s.ServeAt(session.Port{Mode: s.shared.Mode}, ln)
}

// ServeAt is like Serve for an additional port. All ports share the same users and limits.
//
// A redcon.Server runs the accept loop, and hands each connection over in its accept callback,
// before it has read anything. DESIGN.md gives the reasons.
func (s *Server) ServeAt(p session.Port, ln net.Listener) error {
	if !s.addListener(ln) {
		ln.Close()
		return ErrClosed
	}
	failures := 0 // consecutive accept errors; redcon runs both callbacks on this goroutine
	accept := func(c redcon.Conn) bool {
		if failures > 0 {
			s.shared.Log.Info("accepting connections again", "failures", failures)
			failures = 0
		}
		s.admit(p, c.NetConn().(lentConn).Conn)
		return false // the connection is no longer redcon's
	}
	srv := redcon.NewServer(ln.Addr().String(), func(redcon.Conn, redcon.Command) {}, accept, nil)
	srv.AcceptError = func(err error) {
		// The process has probably run out of file descriptors. Back off, because redcon retries
		// immediately, and log only the first failure.
		if failures++; failures == 1 && s.shared.Stopping.Err() == nil {
			s.shared.Log.Warn("cannot accept a connection; retrying", "error", err)
		}
		if !sleep.For(s.shared.Stopping, min(5*time.Millisecond<<min(failures-1, 8), time.Second)) {
			srv.Close()
		}
	}
	err := srv.Serve(lendingListener{ln})
	if s.shared.Stopping.Err() != nil {
		return ErrClosed
	}
	return cmp.Or(err, net.ErrClosed) // redcon returns nil when the listener is closed
}

// lendingListener gives redcon connections that it cannot write to or close. redcon does both when
// its accept callback returns false, and by then a session owns the connection.
type lendingListener struct{ net.Listener }

func (ln lendingListener) Accept() (net.Conn, error) {
	nc, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return lentConn{nc}, nil
}

type lentConn struct{ net.Conn }

// Write discards redcon's output, which is always empty. Even an empty write would make the accept
// loop wait for a TLS handshake.
func (lentConn) Write(b []byte) (int, error) { return len(b), nil }

func (lentConn) Close() error { return nil }

// addListener registers ln for Shutdown, and starts the background tasks with the first listener.
// It returns false once Shutdown has begun.
func (s *Server) addListener(ln net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.listeners = append(s.listeners, ln); len(s.listeners) == 1 {
		s.work.Go(func() { s.commands.Watch(s.shared.Stopping, s.shared.Machine.Bytes) })
		s.work.Go(func() { s.commands.PublishSentinelEvents(s.shared) })
		s.work.Go(s.watchUsers)
		s.work.Go(func() { s.shared.Home.Run(s.shared.Stopping) })
		s.work.Go(func() { s.search.FinishDrops(s.shared.Stopping) })
		if schedule := s.commands.Schedule; schedule != nil {
			s.work.Go(func() { schedule.Run(s.shared.Stopping) })
		}
	}
	return true
}

// admit starts a session for an accepted connection, or rejects it as Redis would.
func (s *Server) admit(p session.Port, nc net.Conn) {
	switch {
	case s.shared.Clients.Open() >= s.shared.Settings.MaxClients.Load():
		s.reject(nc, errMaxClients)
		return
	case s.ProtectedModeRejects(nc.RemoteAddr().String()):
		s.reject(nc, errDenied)
		return
	}
	s.setKeepAlive(nc)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		nc.Close()
		return
	}
	s.work.Add(1)
	s.mu.Unlock()
	s.shared.Stats.Connections.Add(1)
	s.shared.Serve(p, nc, s.work.Done)
}

// reject sends an error reply and closes the connection, without blocking the accept loop.
func (s *Server) reject(nc net.Conn, reason resp.Error) {
	s.shared.Stats.Rejected.Add(1)
	send := func(timeout time.Duration) {
		_ = nc.SetDeadline(time.Now().Add(timeout))
		_, _ = nc.Write([]byte("-" + reason + "\r\n"))
		nc.Close()
	}
	if _, isTLS := nc.(interface{ HandshakeComplete() bool }); !isTLS {
		send(100 * time.Millisecond) // the error fits in a new socket's send buffer
		return
	}
	// The TLS handshake waits for the client, so run it in a bounded number of goroutines.
	select {
	case s.rejecting <- struct{}{}:
		go func() {
			defer func() { <-s.rejecting }()
			send(time.Second)
		}()
	default:
		nc.Close()
	}
}

func (s *Server) setKeepAlive(nc net.Conn) {
	tcp, ok := conn.TCP(nc)
	if !ok {
		return
	}
	idle := time.Duration(s.shared.Settings.KeepAlive.Load()) * time.Second
	if idle <= 0 {
		_ = tcp.SetKeepAlive(false)
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: idle, Interval: idle / 3, Count: 3})
}
