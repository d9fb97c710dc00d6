// Package leadership tracks who the leader is and whether this node may serve, routes requests to
// the leader, and transfers leadership. It does not start elections; see package failover.
package leadership

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// Tracker knows who the leader is and whether this node may serve. It also routes requests to the
// leader.
type Tracker struct {
	State      *replica.State
	Machine    *fsm.Machine
	Trans      *transport.Transport
	LeaderWait time.Duration

	Hints      *HintCache
	Book       *datadir.Book
	Disk       *replica.DiskHealth
	Divergence Divergence
	Former     *FormerCluster
	Lifecycle  Lifecycle

	ready atomic.Uint64 // the term whose opening entry has been applied
}

// Serving returns the current term and reports whether this node may propose and serve reads in it.
// The node must be the leader, be admitted by the clone guard, be healthy, and have applied its
// opening entry, which implies that all earlier terms are applied.
func (l *Tracker) Serving() (term uint64, ok bool) {
	r := l.State.Raft.Load()
	if r == nil {
		return 0, false
	}
	term = r.CurrentTerm()
	return term, r.State() == raft.Leader && l.ready.Load() == term && r.CurrentTerm() == term && l.Trans.Admitted() && !l.Disk.Hung() && !l.Divergence.IsDiverged()
}

// Settled reports whether this leader has applied everything acknowledged before its term.
func (l *Tracker) Settled() bool {
	r := l.State.Raft.Load()
	return r == nil && l.Lifecycle.Standalone() || r != nil && l.ready.Load() == r.CurrentTerm()
}

// Leader returns the leader and its advertised addresses. self reports whether it is this node; ok
// is false if no live leader is known.
func (l *Tracker) Leader() (m system.Member, self, ok bool) {
	r := l.State.Raft.Load()
	switch {
	case l.State.Identity().State == datadir.Left:
		m, ok = l.Former.leader()
		return m, false, ok
	case l.State.Loading.Load():
		return l.Hints.leader()
	case r == nil && l.Lifecycle.Standalone():
		return l.State.Self(), true, true
	case r == nil:
		return system.Member{}, false, false
	}
	if m, ok = l.Disk.Successor(); ok || l.Disk.Deposed() {
		return m, false, ok
	}
	_, id := r.LeaderWithID()
	switch {
	case id == "":
		return system.Member{}, false, false
	case string(id) == l.State.ID && l.Divergence.IsDiverged(): // about to step down
		return system.Member{}, false, false
	case string(id) == l.State.ID:
		return l.State.SelfAsVoter(), true, true
	}
	if !l.Trans.Linked(string(id)) {
		// The leader's process is gone. Make clients wait for the next leader instead of
		// redirecting them.
		return system.Member{}, false, false
	}
	// An unknown member means that its announcement has not been applied yet.
	m, ok = l.Member(string(id))
	return m, false, ok
}

// Member returns a member's advertised addresses. For this node it returns the current addresses,
// which may be newer than the replicated record.
func (l *Tracker) Member(id string) (system.Member, bool) {
	m, ok := l.lookup(id)
	if id == l.State.ID {
		me := l.State.Self()
		me.Learner = m.Learner
		return me, true
	}
	return m, ok
}

// lookup returns a member's record from the state machine, or from the address book if that is
// newer, as it is during replay.
func (l *Tracker) lookup(id string) (system.Member, bool) {
	members, newer := l.Book.Members(l.State.Applied.Index.Load())
	if !newer {
		return l.Machine.Member(id)
	}
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return system.Member{}, false
}

// CheckLeader returns a NotLeaderError if another node is known to lead, or an error if this node
// was removed.
func (l *Tracker) CheckLeader() error {
	if err := l.Former.checkRemoved(); err != nil {
		return err
	}
	if r := l.State.Raft.Load(); r == nil || r.State() == raft.Leader && !l.Disk.Hung() {
		return nil
	}
	if leader, self, ok := l.Leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// checkDiverged returns a NotLeaderError if this node has diverged and knows the leader.
func (l *Tracker) checkDiverged() error {
	if !l.Divergence.IsDiverged() {
		return nil
	}
	if leader, self, ok := l.Leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// CheckReadable returns the error with which a removed or diverged node rejects reads.
func (l *Tracker) CheckReadable() error {
	if err := l.Former.checkRemoved(); err != nil {
		return err
	}
	return l.checkDiverged()
}

// AwaitServing waits until this node is the leader and ready to serve.
func (l *Tracker) AwaitServing(ctx context.Context) error {
	for {
		changed := l.State.Changed.C()
		if _, ok := l.Serving(); ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.ErrNoLeader
		}
	}
}

// AtLeader is like CallLeader for a request without a response body.
func (l *Tracker) AtLeader(ctx context.Context, k transport.Kind, req any, local func(context.Context) error) error {
	return l.CallLeader(ctx, rpc.Request{Kind: k, Body: req}, local)
}

// CallLeader runs a request on the leader, by calling local or by RPC. It waits up to the leader
// timeout for a leader.
func (l *Tracker) CallLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error {
	if l.State.Identity().State == datadir.Left {
		return api.Refusef("%s was removed from its cluster; ask a member", l.State.ID)
	}
	wait, cancel := context.WithTimeout(ctx, l.LeaderWait)
	defer cancel()
	for {
		changed := l.State.Changed.C()
		leader, self, ok := l.Leader()
		err := error(api.ErrNoLeader)
		switch _, serving := l.Serving(); {
		case ok && self && serving, l.State.Identity().State == datadir.Pristine:
			err = local(ctx)
		case ok && !self:
			err = rpc.Call(ctx, l.Trans, leader.ID, req)
		}
		retry := errors.Is(err, api.ErrNoLeader) || errors.Is(err, transport.ErrNotSent)
		if err == nil || !retry {
			return err
		}
		if !l.AwaitRetry(wait, changed) {
			return api.ErrNoLeader
		}
	}
}

// AwaitRetry waits briefly or until changed fires, and reports whether time remains for another
// attempt.
func (l *Tracker) AwaitRetry(wait context.Context, changed <-chan struct{}) bool {
	t := time.NewTimer(5 * replica.RetryInterval)
	defer t.Stop()
	select {
	case <-changed:
		task.Sleep(wait, replica.RetryInterval)
	case <-t.C:
	case <-wait.Done():
	}
	return wait.Err() == nil
}

// View returns this node's view of the cluster. A removed node returns an empty view; otherwise two
// removed nodes could keep reporting a stale leader to each other.
func (l *Tracker) View() replica.View {
	var o replica.View
	if l.State.Identity().State == datadir.Left {
		return o
	}
	o.Leader, _, _ = l.Leader()
	for _, m := range l.Machine.Members() {
		if l.State.InConfig(m.ID) {
			o.Members = append(o.Members, m)
		}
	}
	return o
}

// CheckRemoved returns an error if this node was removed from its cluster.
func (l *Tracker) CheckRemoved() error { return l.Former.checkRemoved() }

// MarkReady records that the opening entry of term has been applied.
func (l *Tracker) MarkReady(term uint64) { l.ready.Store(term) }
