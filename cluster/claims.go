package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/fsm/system"
)

// guardedNode is the view of this node that package cloneguard needs.
type claimsNode struct {
	core       *core
	leadership *leadership
	reader     *reader
}

func (n *claimsNode) Identity() datadir.Identity             { return n.core.identity() }
func (n *claimsNode) HadLog() bool                           { return n.core.applied.boot.Load() > 0 }
func (n *claimsNode) Servers() []raft.Server                 { return n.core.servers() }
func (n *claimsNode) Member(id string) (system.Member, bool) { return n.leadership.member(id) }
func (n *claimsNode) Committed(ctx context.Context) uint64   { return n.reader.committed(ctx) }
func (n *claimsNode) Serves() bool {
	_, ok := n.leadership.serving()
	return ok
}

func (n *claimsNode) LastEntry() (term, index uint64) {
	if r := n.core.raft.Load(); r != nil {
		return r.lastEntry()
	}
	return 0, 0
}

func (n *claimsNode) CommitIndex() uint64 {
	if r := n.core.raft.Load(); r != nil {
		return r.CommitIndex()
	}
	return 0
}

func (n *claimsNode) Raft() *raft.Raft {
	if r := n.core.raft.Load(); r != nil {
		return r.Raft
	}
	return nil
}

// newCloneGuard creates the clone guard. The caller completes g once the remaining parts exist.
func newClaims(n *claimsNode, book *datadir.Book, s *suffrage) *cloneguard.Claims {
	c := n.core
	return cloneguard.New(cloneguard.Config{
		Node: n, NodeID: c.cfg.NodeID, Dir: c.dir, Book: book, Machine: c.machine, Log: c.log, Ticker: c.cfg.Ticker,
		Heartbeat: c.timing.heartbeat, Leaderless: c.timing.leaderless, Ctx: c.ctx, Changed: &c.changed, Fail: c.fail,
		Behind: func(on bool) { s.abstain(isBehind, on) },
	})
}
