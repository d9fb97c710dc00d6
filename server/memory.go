package server

import "github.com/raftkv/raftkv/server/conn"

// LimitRequests sets the memory that all large commands together may use, which is a quarter of the
// free memory. All client buffers together may use two thirds of what would be free without them.
func (s *Server) LimitRequests(bytes int64) {
	s.shared.LargeCommands().SetLimit(bytes)
	buffers := s.shared.BufferBudget()
	buffers.SetLimit((buffers.Used() + 4*bytes) / 3 * 2)
}

// ShedClients disconnects the clients with the largest buffers, until the other large buffers total
// at most keep bytes.
func (s *Server) ShedClients(keep int64) { s.shared.ShedClients(keep) }

// BufferBudget returns the budget that the buffers of all clients share, including the responses to HTTP clients.
func (s *Server) BufferBudget() *conn.BufferMemory { return s.shared.BufferBudget() }
