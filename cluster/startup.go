package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// Loading reports whether the node lacks its data: Start has yet to restore it, or it is being
// replaced with the leader's.
func (n *Node) Loading() bool { return n.state.Loading.Load() || n.state.Reloading.Load() }

// LeaderACLRevision returns the ACL revision from a recent leader hint.
func (n *Node) LeaderACLRevision() (revision uint64, ok bool) { return n.hints.UsersRevision() }

// PollLeaderHints polls the other members for leader hints until ctx is done. It may be called before Start.
func (n *Node) PollLeaderHints(ctx context.Context) {
	members, _ := n.book.Members(0)
	var wg sync.WaitGroup
	for _, m := range members {
		if m.ID != n.cfg.NodeID {
			wg.Go(func() { n.pollHints(ctx, m.ID) })
		}
	}
	wg.Wait()
}

// pollHints polls one member for leader hints. The initial backoff is short because an election may
// be in progress.
func (n *Node) pollHints(ctx context.Context, id string) {
	for backoff := sleep.NewBackoff(5*time.Millisecond, 100*time.Millisecond); ctx.Err() == nil; backoff.Wait(ctx) {
		// A removed or diverged node cannot catch up, so it keeps using the ACLs that it has.
		if n.state.Identity().State == datadir.Left || !n.Loading() && n.divergence.IsDiverged() {
			return
		}
		n.hints.Refresh(ctx, n.trans, id, n.peers.Liveness.RecordHint)
	}
}

// handleLeaderHint returns a hint if this node is the leader and the caller is a member.
func (n *Node) handleLeaderHint(ctx context.Context, from transport.Peer, _ api.Empty) (hint leadership.LeaderHint, err error) {
	if _, ok := n.leadership.Serving(); !ok || !n.state.InConfig(from.ID) {
		return hint, api.ErrNoLeader
	}
	if _, err := n.reader.LeaderBarrier(ctx); err != nil {
		return hint, err
	}
	return leadership.LeaderHint{Leader: n.state.Self(), Members: n.status.members(), Users: n.machine.UsersRevision()}, nil
}
