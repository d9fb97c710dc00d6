package cluster

import (
	"context"
	"net"
	"slices"

	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
)

// tunnels implements api.Tunnels.
type tunnels struct {
	trans   *transport.Transport
	machine *fsm.Machine
}

func (t tunnels) Dial(ctx context.Context, groupID string, n shard.Node) (net.Conn, error) {
	return t.trans.OpenTunnel(ctx, n.Raft, transport.Identity{ID: n.ID, Cluster: groupID})
}

func (t tunnels) Handle(serve func(net.Conn)) {
	t.trans.HandleTunnels(func(from transport.Peer, c net.Conn) {
		s := t.machine.Shards()
		if s != nil && slices.ContainsFunc(s.Groups, func(g shard.Group) bool { return g.ID == from.Cluster }) {
			serve(c)
		}
	})
}
