package server

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/shard/gather"
	"github.com/raftkv/raftkv/server/internal/shard/span"
	"github.com/raftkv/raftkv/server/internal/tunnel"
	"github.com/raftkv/raftkv/server/session"
)

// routedPerClient limits the routed sessions of a node to this multiple of maxclients. A node may serve the clients of
// all nodes of the other groups.
const routedPerClient = 16

// newSpanner returns the Runner for commands that span groups. In a node with groups, it also starts answering the
// queries of other groups.
func newSpanner(sh *session.Shared) *span.Runner {
	r := &span.Runner{Machine: sh.Machine, Home: sh.Home, Tracking: sh.Tracking, Groups: sh.Groups, Aborted: sh.Aborted}
	if sh.Groups != nil {
		r.Gatherer = gather.New(sh.Machine, sh.Replicator, sh.Groups)
	}
	return r
}

// serveRouters serves the connections of routers until Shutdown. Their commands pass through redcon like any others.
func (s *Server) serveRouters() {
	ln := s.shared.TunnelListener
	if s.shared.Tunnels != nil {
		s.shared.Tunnels.Handle(ln.Serve)
	}
	go func() { _ = listener.Serve(ln, s.admitRouted) }() // fails when Shutdown closes ln
}

// admitRouted starts a routed session, or ends the connection in a way that lets the router try another node.
func (s *Server) admitRouted(nc net.Conn, replies io.Writer) listener.Client {
	c := nc.(*tunnel.Conn)
	if c.Local() { // Shutdown waits for the client behind it
		return s.shared.ConnectRouted(c, replies, func() {})
	}
	s.mu.Lock()
	admitted := !s.closed && s.shared.Routed.Open() < routedPerClient*s.shared.Settings.MaxClients.Load()
	if admitted {
		s.work.Add(1)
	}
	s.mu.Unlock()
	if admitted {
		return s.shared.ConnectRouted(c, replies, s.work.Done)
	}
	go func() {
		_, _ = io.WriteString(c, router.Goodbye)
		c.Close()
	}()
	return nil
}

// drainTunnels asks the routers on other nodes to close their tunnels to this node, and waits for that. Meanwhile
// admitRouted rejects new connections in a way that tells a router that its commands have not run.
func (s *Server) drainTunnels(ctx context.Context) {
	const timeout = time.Second // for a router that has stalled
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s.shared.TunnelListener.Drain(ctx)
}
