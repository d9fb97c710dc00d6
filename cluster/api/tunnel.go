package api

import (
	"context"
	"net"

	"github.com/raftkv/raftkv/fsm/shard"
)

// Tunnels opens connections between the nodes of different groups, over the port and the TLS of Raft.
type Tunnels interface {
	// Dial connects to a node of the group with the given UUID.
	Dial(ctx context.Context, groupID string, n shard.Node) (net.Conn, error)
	// Handle sets the function that serves each connection from a group in the directory. The connection is closed
	// when serve returns, and when the node stops.
	Handle(serve func(net.Conn))
}
