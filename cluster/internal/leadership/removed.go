package leadership

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// FormerCluster is a removed node's view of the cluster that it left. The node's state is stale, so
// it serves no data, but it keeps polling the members in order to redirect clients.
type FormerCluster struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport

	Book   *datadir.AddressBook
	latest atomic.Pointer[timedView] // latest response from a member
}

// timedView is a view and the time at which it was received.
type timedView struct {
	replica.View
	received time.Time
}

// Observe records a member's view.
func (f *FormerCluster) Observe(o replica.View) {
	if len(o.Members) == 0 {
		return
	}
	f.latest.Store(&timedView{o, time.Now()})
}

// checkRemoved returns an error if this node was removed. The error names the leader if it is
// known.
func (f *FormerCluster) checkRemoved() error {
	switch {
	case f.State.Dir.State() != datadir.Left:
		return nil
	case f.State.Identity().Successor != nil:
		return api.ErrRetired
	}
	if leader, ok := f.leader(); ok {
		return &api.NotLeaderError{Leader: leader}
	}
	return api.ErrRemoved
}

// leader returns the leader most recently reported by a member, unless that report is stale.
func (f *FormerCluster) leader() (system.Member, bool) {
	const valid = 2 * time.Second
	o := f.latest.Load()
	if o == nil || o.Leader.ID == "" || o.Leader.ID == f.State.ID || time.Since(o.received) > valid || f.State.Identity().Successor != nil {
		return system.Member{}, false
	}
	return o.Leader, true
}

// Members returns the last known members, excluding this node.
func (f *FormerCluster) Members() []system.Member {
	if f.State.Identity().Successor != nil { // clients must not be sent to a replaced cluster
		return nil
	}
	members := f.Machine.Members()
	if noted, newer := f.Book.Members(f.State.Applied.Index.Load()); newer {
		members = noted
	}
	if o := f.latest.Load(); o != nil {
		members = o.Members
	}
	return slices.DeleteFunc(slices.Clone(members), func(m system.Member) bool { return m.ID == f.State.ID })
}

// Poll asks the members in turn until one of them knows the leader.
func (f *FormerCluster) Poll() {
	for _, m := range f.Members() {
		ctx, cancel := context.WithTimeout(f.Tasks.Ctx, replica.RoundTimeout)
		o, err := TopicMembers.Call(ctx, rpc.ByID(f.Trans), m.ID, nil)
		cancel()
		if err != nil {
			f.Log.Debug("cannot poll a member of the former cluster", "asked", m.ID, "error", err)
			continue
		}
		f.Observe(o)
		if o.Leader.ID != "" {
			return
		}
	}
}
