package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// formerCluster is a removed node's view of the cluster that it left. The node's state is stale, so
// it serves no data, but it keeps polling the members in order to redirect clients.
type formerCluster struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport

	book   *datadir.Book
	latest atomic.Pointer[timedView] // latest response from a member
}

// timedView is a view and the time at which it was received.
type timedView struct {
	clusterView
	received time.Time
}

// observe records a member's view.
func (f *formerCluster) observe(o clusterView) {
	if len(o.Members) == 0 {
		return
	}
	f.latest.Store(&timedView{o, time.Now()})
}

// checkRemoved returns nil unless this node was removed. The error names the leader if it is known.
func (f *formerCluster) checkRemoved() error {
	if f.state.identity().State != datadir.Left {
		return nil
	}
	if leader, ok := f.leader(); ok {
		return &api.NotLeaderError{Leader: leader}
	}
	return api.ErrRemoved
}

// leader returns the leader most recently reported by a member, unless that report is stale.
func (f *formerCluster) leader() (system.Member, bool) {
	const valid = 2 * time.Second
	o := f.latest.Load()
	if o == nil || o.Leader.ID == "" || o.Leader.ID == f.state.id || time.Since(o.received) > valid {
		return system.Member{}, false
	}
	return o.Leader, true
}

// members returns the last known members, excluding this node.
func (f *formerCluster) members() []system.Member {
	members := f.machine.Members()
	if noted, newer := f.book.Members(f.state.applied.index.Load()); newer {
		members = noted
	}
	if o := f.latest.Load(); o != nil {
		members = o.Members
	}
	return slices.DeleteFunc(slices.Clone(members), func(m system.Member) bool { return m.ID == f.state.id })
}

// poll asks the members in turn until one of them knows the leader.
func (f *formerCluster) poll() {
	for _, m := range f.members() {
		ctx, cancel := context.WithTimeout(f.tasks.ctx, roundTimeout)
		var o clusterView
		err := call(ctx, f.trans, m.ID, request{kind: kindMembers, result: &o})
		cancel()
		if err != nil {
			f.log.Debug("no answer about the cluster that this node left", "asked", m.ID, "error", err)
			continue
		}
		f.observe(o)
		if o.Leader.ID != "" {
			return
		}
	}
}
