package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// tracker knows who the leader is and whether this node may serve. It also routes requests to the
// leader.
type tracker struct {
	state      *core
	machine    *fsm.Machine
	trans      *transport.Transport
	leaderWait time.Duration

	hints      *hintCache
	book       *datadir.Book
	disk       *diskHealth
	divergence *divergence
	former     *formerCluster
	lifecycle  *lifecycle

	ready atomic.Uint64 // the term whose opening entry has been applied
}

// serving returns the current term and reports whether this node may propose and serve reads in it.
// The node must be the leader, be admitted by the clone guard, be healthy, and have applied its
// opening entry, which implies that all earlier terms are applied.
func (l *tracker) serving() (term uint64, ok bool) {
	r := l.state.raft.Load()
	if r == nil {
		return 0, false
	}
	term = r.CurrentTerm()
	return term, r.State() == raft.Leader && l.ready.Load() == term && r.CurrentTerm() == term && l.trans.Admitted() && !l.disk.hung() && !l.divergence.isDiverged()
}

// settled reports whether this leader has applied everything acknowledged before its term.
func (l *tracker) settled() bool {
	r := l.state.raft.Load()
	return r == nil && l.lifecycle.standalone() || r != nil && l.ready.Load() == r.CurrentTerm()
}

// leader returns the leader and its advertised addresses. self reports whether it is this node; ok
// is false if no live leader is known.
func (l *tracker) leader() (m system.Member, self, ok bool) {
	r := l.state.raft.Load()
	switch {
	case l.state.identity().State == datadir.Left:
		m, ok = l.former.leader()
		return m, false, ok
	case l.state.loading.Load():
		return l.hints.leader()
	case r == nil && l.lifecycle.standalone():
		return l.state.self(), true, true
	case r == nil:
		return system.Member{}, false, false
	}
	if m, ok = l.disk.successor(); ok || l.disk.deposed() {
		return m, false, ok
	}
	_, id := r.LeaderWithID()
	switch {
	case id == "":
		return system.Member{}, false, false
	case string(id) == l.state.id && l.divergence.isDiverged(): // about to step down
		return system.Member{}, false, false
	case string(id) == l.state.id:
		return l.state.selfAsVoter(), true, true
	}
	if !l.trans.Linked(string(id)) {
		// The leader's process is gone. Make clients wait for the next leader instead of
		// redirecting them.
		return system.Member{}, false, false
	}
	// An unknown member means that its announcement has not been applied yet.
	m, ok = l.member(string(id))
	return m, false, ok
}

// member returns a member's advertised addresses. For this node it returns the current addresses,
// which may be newer than the replicated record.
func (l *tracker) member(id string) (system.Member, bool) {
	m, ok := l.lookup(id)
	if id == l.state.id {
		me := l.state.self()
		me.Learner = m.Learner
		return me, true
	}
	return m, ok
}

// lookup returns a member's record from the state machine, or from the address book if that is
// newer, as it is during replay.
func (l *tracker) lookup(id string) (system.Member, bool) {
	members, newer := l.book.Members(l.state.applied.index.Load())
	if !newer {
		return l.machine.Member(id)
	}
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return system.Member{}, false
}

// checkLeader returns a NotLeaderError if another node is known to lead, or an error if this node
// was removed.
func (l *tracker) checkLeader() error {
	if err := l.former.checkRemoved(); err != nil {
		return err
	}
	if r := l.state.raft.Load(); r == nil || r.State() == raft.Leader && !l.disk.hung() {
		return nil
	}
	if leader, self, ok := l.leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// checkDiverged returns a NotLeaderError if this node has diverged and knows the leader.
func (l *tracker) checkDiverged() error {
	if !l.divergence.isDiverged() {
		return nil
	}
	if leader, self, ok := l.leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// checkReadable returns the error with which a removed or diverged node rejects reads.
func (l *tracker) checkReadable() error {
	if err := l.former.checkRemoved(); err != nil {
		return err
	}
	return l.checkDiverged()
}

// awaitServing waits until this node is the leader and ready to serve.
func (l *tracker) awaitServing(ctx context.Context) error {
	for {
		changed := l.state.changed.C()
		if _, ok := l.serving(); ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.ErrNoLeader
		}
	}
}

// atLeader is like callLeader for a request without a response body.
func (l *tracker) atLeader(ctx context.Context, k transport.Kind, req any, local func(context.Context) error) error {
	return l.callLeader(ctx, request{kind: k, body: req}, local)
}

// callLeader runs a request on the leader, by calling local or by RPC. It waits up to the leader
// timeout for a leader.
func (l *tracker) callLeader(ctx context.Context, req request, local func(context.Context) error) error {
	if l.state.identity().State == datadir.Left {
		return api.Refusef("%s was removed from its cluster; ask a member", l.state.id)
	}
	wait, cancel := context.WithTimeout(ctx, l.leaderWait)
	defer cancel()
	for {
		changed := l.state.changed.C()
		leader, self, ok := l.leader()
		err := error(api.ErrNoLeader)
		switch _, serving := l.serving(); {
		case ok && self && serving, l.state.identity().State == datadir.Pristine:
			err = local(ctx)
		case ok && !self:
			err = call(ctx, l.trans, leader.ID, req)
		}
		retry := errors.Is(err, api.ErrNoLeader) || errors.Is(err, transport.ErrNotSent)
		if err == nil || !retry {
			return err
		}
		if !l.awaitRetry(wait, changed) {
			return api.ErrNoLeader
		}
	}
}

// awaitRetry waits briefly or until changed fires, and reports whether time remains for another
// attempt.
func (l *tracker) awaitRetry(wait context.Context, changed <-chan struct{}) bool {
	t := time.NewTimer(5 * retryInterval)
	defer t.Stop()
	select {
	case <-changed:
		sleep(wait, retryInterval)
	case <-t.C:
	case <-wait.Done():
	}
	return wait.Err() == nil
}

// view returns this node's view of the cluster. A removed node returns an empty view; otherwise two
// removed nodes could keep reporting a stale leader to each other.
func (l *tracker) view() clusterView {
	var o clusterView
	if l.state.identity().State == datadir.Left {
		return o
	}
	o.Leader, _, _ = l.leader()
	for _, m := range l.machine.Members() {
		if l.state.inConfig(m.ID) {
			o.Members = append(o.Members, m)
		}
	}
	return o
}

// checkRemoved returns an error if this node was removed from its cluster.
func (l *tracker) checkRemoved() error { return l.former.checkRemoved() }

// markReady records that the opening entry of term has been applied.
func (l *tracker) markReady(term uint64) { l.ready.Store(term) }
