package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/listener"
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
func (s *Server) ServeAt(p session.Port, ln net.Listener) error {
	if !s.addListener(ln) {
		ln.Close()
		return ErrClosed
	}
	err := listener.Serve(retryingListener{ln, s.shared.Stopping, s.shared.Log, s.BufferBudget()}, func(nc net.Conn, replies io.Writer) listener.Client {
		return s.admit(p, nc, replies)
	})
	if s.shared.Stopping.Err() != nil {
		return ErrClosed
	}
	return err
}

// A retryingListener fails only when it is closed or the server stops. Any other error usually means that the process
// has run out of file descriptors.
type retryingListener struct {
	net.Listener
	stopping context.Context
	log      *slog.Logger
	buffers  *conn.BufferMemory
}

func (ln retryingListener) Accept() (net.Conn, error) {
	ln.buffers.AwaitAccept()
	for failures := 0; ; failures++ {
		nc, err := ln.Listener.Accept()
		switch {
		case err == nil && failures > 0:
			ln.log.Info("accepting connections again", "failures", failures)
			return nc, nil
		case err == nil, errors.Is(err, net.ErrClosed), ln.stopping.Err() != nil:
			return nc, err
		case failures == 0:
			ln.log.Warn("cannot accept a connection; retrying", "error", err)
		}
		if !sleep.For(ln.stopping, min(5*time.Millisecond<<min(failures, 8), time.Second)) {
			return nil, err
		}
	}
}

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
		s.serveRouters()
		s.work.Go(s.watchUsers)
		s.work.Go(func() { s.shared.Home.Run(s.shared.Stopping) })
		s.work.Go(func() { s.search.FinishDrops(s.shared.Stopping) })
		if schedule := s.commands.Schedule; schedule != nil {
			s.work.Go(func() { schedule.Run(s.shared.Stopping) })
		}
	}
	return true
}

// admit starts a session for an accepted connection, or rejects it as Redis would and returns nil.
func (s *Server) admit(p session.Port, nc net.Conn, replies io.Writer) listener.Client {
	switch {
	case s.shared.Clients.Open() >= s.shared.Settings.MaxClients.Load():
		s.reject(nc, resp.ErrMaxClients)
		return nil
	case s.ProtectedModeRejects(nc.RemoteAddr().String()):
		s.reject(nc, errDenied)
		return nil
	}
	s.setKeepAlive(nc)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		nc.Close()
		return nil
	}
	s.work.Add(1)
	s.mu.Unlock()
	s.shared.Stats.Connections.Add(1)
	return s.shared.Connect(p, nc, replies, s.work.Done)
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
