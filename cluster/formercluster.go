package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm/system"
)

// formerCluster is a removed node's view of the cluster that it left. The node's state is stale, so
// it serves no data, but it keeps polling the members in order to redirect clients.
type formerCluster struct {
	*core
	book *datadir.Book
	told atomic.Pointer[outlook] // latest response from a member
}

// observe records a member's view.
func (f *formerCluster) hear(o outlook) {
	if len(o.Members) == 0 {
		return
	}
	o.heard = time.Now()
	f.told.Store(&o)
}

// checkRemoved returns nil unless this node was removed. The error names the leader if it is known.
func (f *formerCluster) refusal() error {
	if f.identity().State != datadir.Left {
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
	o := f.told.Load()
	if o == nil || o.Leader.ID == "" || o.Leader.ID == f.cfg.NodeID || time.Since(o.heard) > valid {
		return system.Member{}, false
	}
	return o.Leader, true
}

// members returns the last known members, excluding this node.
func (f *formerCluster) members() []system.Member {
	members := f.machine.Members()
	if noted, newer := f.book.Members(f.applied.index.Load()); newer {
		members = noted
	}
	if o := f.told.Load(); o != nil {
		members = o.Members
	}
	return slices.DeleteFunc(slices.Clone(members), func(m system.Member) bool { return m.ID == f.cfg.NodeID })
}

// poll asks the members in turn until one of them knows the leader.
func (f *formerCluster) lookBack() {
	for _, m := range f.members() {
		ctx, cancel := context.WithTimeout(f.ctx, roundWait)
		var o outlook
		err := f.ask(ctx, m.ID, request{kind: kindMembers, answer: &o})
		cancel()
		if err != nil {
			f.log.Debug("no answer about the cluster that this node left", "asked", m.ID, "error", err)
			continue
		}
		f.hear(o)
		if o.Leader.ID != "" {
			return
		}
	}
}

// clusterView is the cluster as seen by one member.
type outlook struct {
	Leader  system.Member   // zero if unknown
	Members []system.Member // sorted by ID
	heard   time.Time
}

// view returns this node's view of the cluster. A removed node returns an empty view; otherwise two
// removed nodes could keep reporting a stale leader to each other.
func (l *leadership) outlook() outlook {
	var o outlook
	if l.identity().State == datadir.Left {
		return o
	}
	o.Leader, _, _ = l.leader()
	for _, m := range l.machine.Members() {
		if l.configured(m.ID) {
			o.Members = append(o.Members, m)
		}
	}
	return o
}
