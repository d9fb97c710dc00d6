package conn

import (
	"context"

	"github.com/raftkv/raftkv/resp/request"
)

var _ request.WaitingSource = (*source)(nil)

// Client implements request.WaitingSource, so that killing a client ends its wait for memory.
func (s *source) Client() context.Context { return s.ctx }

// Resume implements request.WaitingSource. It restarts the idle timeout, because a wait for memory is not idle time.
func (s *source) Resume() { (*Reader)(s).received(1) }

// Relayed implements request.WaitingSource.
func (s *source) Relayed() bool {
	_, ok := s.nc.(interface{ Local() bool }) // a tunnel.Conn
	return ok
}

// Scarce implements request.WaitingSource.
func (s *source) Scarce() bool { return s.cfg.Buffers.aboveThirds(1) }
