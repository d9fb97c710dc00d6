package server

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/server/session"
)

// minShedBuffers is the buffer size below which a client is never disconnected for its memory.
const minShedBuffers = 256 << 10

// LimitRequests sets the memory that all large commands together may use.
func (s *Server) LimitRequests(bytes int64) { s.shared.LargeCommands().SetLimit(bytes) }

// ShedClients disconnects the clients with the largest buffers, until the other large buffers total
// at most keep bytes.
func (s *Server) ShedClients(keep int64) {
	type holder struct {
		client *session.Session
		bytes  int64
	}
	var holders []holder
	for _, c := range s.shared.Clients.All() {
		if n := c.Buffers().Total(); n >= minShedBuffers {
			holders = append(holders, holder{c, int64(n)})
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return cmp.Compare(a.bytes, b.bytes) })
	for _, h := range holders {
		if keep -= h.bytes; keep < 0 {
			s.shared.Log.Warn("Closing client whose buffers take memory that this node is short of", "client", h.client.Addr(), "bytes", h.bytes)
			h.client.Kill()
		}
	}
}
