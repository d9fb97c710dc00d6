package server

import (
	"context"

	"github.com/raftkv/raftkv/server/session"
)

// ServeWhile lets the server answer clients while l is still restoring the node's state. It must be
// called before Serve.
func (s *Server) ServeWhile(l session.Loader) {
	s.shared.Loader = l
	ctx, caughtUp := context.WithCancel(s.shared.Stopping)
	s.work.Go(func() { l.PollLeaderHints(ctx) })
	s.work.Go(func() {
		defer caughtUp()
		s.shared.Users.Await(ctx)
	})
}
