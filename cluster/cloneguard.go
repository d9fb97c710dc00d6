package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm/system"
)

// guardedNode is the view of this node that package cloneguard needs.
type guardedNode struct {
	state      *replica.State
	leadership *leadership.Tracker
	reader     *read.Reader
}

func (n *guardedNode) Identity() datadir.Identity             { return n.state.Identity() }
func (n *guardedNode) HadLog() bool                           { return n.state.Applied.Boot.Load() > 0 }
func (n *guardedNode) Servers() []raft.Server                 { return n.state.Servers() }
func (n *guardedNode) Member(id string) (system.Member, bool) { return n.leadership.Member(id) }
func (n *guardedNode) Committed(ctx context.Context) uint64   { return n.reader.ConfirmedCommit(ctx) }
func (n *guardedNode) Serves() bool {
	_, ok := n.leadership.Serving()
	return ok
}

func (n *guardedNode) LastEntry() (term, index uint64) {
	if r := n.state.Raft.Load(); r != nil {
		return r.LastEntry()
	}
	return 0, 0
}

func (n *guardedNode) CommitIndex() uint64 {
	if r := n.state.Raft.Load(); r != nil {
		return r.CommitIndex()
	}
	return 0
}

func (n *guardedNode) Raft() *raft.Raft {
	if r := n.state.Raft.Load(); r != nil {
		return r.Raft
	}
	return nil
}
