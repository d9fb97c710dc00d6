package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm/system"
)

// guardedNode is the view of this node that package cloneguard needs.
type guardedNode struct {
	state      *core
	leadership *tracker
	reader     *reader
}

func (n *guardedNode) Identity() datadir.Identity             { return n.state.identity() }
func (n *guardedNode) HadLog() bool                           { return n.state.applied.boot.Load() > 0 }
func (n *guardedNode) Servers() []raft.Server                 { return n.state.servers() }
func (n *guardedNode) Member(id string) (system.Member, bool) { return n.leadership.member(id) }
func (n *guardedNode) Committed(ctx context.Context) uint64   { return n.reader.confirmedCommit(ctx) }
func (n *guardedNode) Serves() bool {
	_, ok := n.leadership.serving()
	return ok
}

func (n *guardedNode) LastEntry() (term, index uint64) {
	if r := n.state.raft.Load(); r != nil {
		return r.lastEntry()
	}
	return 0, 0
}

func (n *guardedNode) CommitIndex() uint64 {
	if r := n.state.raft.Load(); r != nil {
		return r.CommitIndex()
	}
	return 0
}

func (n *guardedNode) Raft() *raft.Raft {
	if r := n.state.raft.Load(); r != nil {
		return r.Raft
	}
	return nil
}
