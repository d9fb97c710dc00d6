// Package leadership tracks who the leader is and whether this node may serve, routes requests to
// the leader, and transfers leadership. It does not choose when to transfer, or start elections on this
// node; see packages takeover and failover.
package leadership

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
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
	Book       *datadir.AddressBook
	Disk       *replica.DiskHealth
	Divergence Divergence
	Former     *FormerCluster
	Lifecycle  Lifecycle

	ready atomic.Uint64 // latest term in which this node, as leader, has applied the term's first entry
}

// Serving returns the current term and reports whether this node may propose entries and serve
// reads in it. The node must be the leader, be admitted by the clone guard, be healthy, and have
// applied the first entry of its term, which implies that all earlier entries are applied.
func (t *Tracker) Serving() (term uint64, ok bool) {
	r := t.State.Raft.Load()
	if r == nil {
		return 0, false
	}
	term = r.CurrentTerm()
	return term, r.State() == raft.Leader && t.ready.Load() == term && r.CurrentTerm() == term && t.Trans.Admitted() && !t.Disk.Hung() && !t.Divergence.IsDiverged()
}

// Settled reports whether this leader has applied everything acknowledged before its term.
func (t *Tracker) Settled() bool {
	r := t.State.Raft.Load()
	return r == nil && t.Lifecycle.Standalone() || r != nil && t.ready.Load() == r.CurrentTerm()
}

// Leader returns the leader and its advertised addresses. self reports whether it is this node; ok
// is false if no live leader is known.
func (t *Tracker) Leader() (m system.Member, self, ok bool) {
	r := t.State.Raft.Load()
	switch {
	case t.State.Dir.State() == datadir.Left:
		m, ok = t.Former.leader()
		return m, false, ok
	case t.State.Loading.Load():
		return t.Hints.leader()
	case r == nil && t.Lifecycle.Standalone():
		return t.State.Self(), true, true
	case r == nil:
		return system.Member{}, false, false
	}
	if m, ok = t.Disk.Successor(); ok || t.Disk.Deposed() {
		return m, false, ok
	}
	id := raft.ServerID(t.State.ID)
	if r.State() != raft.Leader { // LeaderWithID takes a lock, which every request would share
		_, id = r.LeaderWithID()
	}
	switch {
	case id == "":
		return system.Member{}, false, false
	case string(id) == t.State.ID && t.Divergence.IsDiverged(): // about to step down
		return system.Member{}, false, false
	case string(id) == t.State.ID:
		return t.State.SelfAsVoter(), true, true
	}
	if !t.Trans.HasInbound(string(id)) {
		// The leader's process is gone. Make clients wait for the next leader instead of
		// redirecting them.
		return system.Member{}, false, false
	}
	// The lookup fails if this node has not yet applied the entry that announces the leader's
	// addresses.
	m, ok = t.Member(string(id))
	return m, false, ok
}

// Member returns a member's advertised addresses. For this node it returns the current addresses,
// which may be newer than the replicated record.
func (t *Tracker) Member(id string) (system.Member, bool) {
	m, ok := t.lookup(id)
	if id == t.State.ID {
		me := t.State.Self()
		me.Learner = m.Learner
		return me, true
	}
	return m, ok
}

// lookup returns a member's record from the state machine, or from the address book if that is
// newer, as it is during replay.
func (t *Tracker) lookup(id string) (system.Member, bool) {
	members, newer := t.Book.Members(t.State.Applied.Index.Load())
	if !newer {
		return t.Machine.Member(id)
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
func (t *Tracker) CheckLeader() error {
	if err := t.Former.checkRemoved(); err != nil {
		return err
	}
	if r := t.State.Raft.Load(); r == nil || r.State() == raft.Leader && !t.Disk.Hung() {
		return nil
	}
	if leader, self, ok := t.Leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// checkDiverged returns a NotLeaderError if this node has diverged and knows the leader.
func (t *Tracker) checkDiverged() error {
	if !t.Divergence.IsDiverged() {
		return nil
	}
	if leader, self, ok := t.Leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// CheckReadable returns the error with which a removed or diverged node rejects reads.
func (t *Tracker) CheckReadable() error {
	if err := t.Former.checkRemoved(); err != nil {
		return err
	}
	return t.checkDiverged()
}

// AwaitServing waits until this node is the leader and ready to serve.
func (t *Tracker) AwaitServing(ctx context.Context) error {
	if t.State.Changed.Until(ctx, func() bool { _, ok := t.Serving(); return ok }) != nil {
		return api.ErrNoLeader
	}
	return nil
}

// AtLeader is like CallLeader for a change without a response body. If the leader fails before it
// responds, the error matches api.ErrUnknownOutcome.
func (t *Tracker) AtLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error {
	err := t.CallLeader(ctx, req, local)
	remote, isRemote := errors.AsType[*transport.RemoteError](err)
	switch {
	case isRemote && strings.HasPrefix(remote.Text, api.ErrUnknownOutcome.Error()):
		return api.ErrUnknownOutcome
	case errors.Is(err, transport.ErrConnLost):
		return fmt.Errorf("%w: %w", api.ErrUnknownOutcome, err)
	}
	return err
}

// CallLeader runs a request on the leader: by calling the local function if this node is the
// leader, and by RPC otherwise. If there is no leader, it waits up to LeaderWait for one.
func (t *Tracker) CallLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error {
	if id := t.State.Identity(); id.Successor != nil {
		return api.ErrRetired
	} else if id.State == datadir.Left {
		return api.Refusef("%s was removed from its cluster; ask a member", t.State.ID)
	}
	wait, cancel := context.WithTimeout(ctx, t.LeaderWait)
	defer cancel()
	for {
		changed := t.State.Changed.C()
		leader, self, ok := t.Leader()
		err := error(api.ErrNoLeader)
		switch _, serving := t.Serving(); {
		case ok && self && serving, t.State.Identity().State == datadir.Uninitialized:
			err = local(ctx)
		case ok && !self:
			err = req(ctx, rpc.ByID(t.Trans), leader.ID)
		}
		retry := errors.Is(err, api.ErrNoLeader) || errors.Is(err, transport.ErrNotSent)
		if err == nil || !retry {
			return err
		}
		if !t.AwaitRetry(wait, changed) {
			return api.ErrNoLeader
		}
	}
}

// AwaitRetry waits for a short delay or until the changed channel is closed, and reports whether
// time remains for another attempt.
func (t *Tracker) AwaitRetry(wait context.Context, changed <-chan struct{}) bool {
	timer := time.NewTimer(5 * replica.RetryInterval)
	defer timer.Stop()
	select {
	case <-changed:
		sleep.For(wait, replica.RetryInterval)
	case <-timer.C:
	case <-wait.Done():
	}
	return wait.Err() == nil
}

// TopicMembers calls View on another node.
var TopicMembers = rpc.NewTopic[*struct{}, replica.View](rpc.KindMembers)

// View returns this node's view of the cluster. A removed node returns an empty view; otherwise two
// removed nodes could keep reporting a stale leader to each other.
func (t *Tracker) View() replica.View {
	var o replica.View
	if t.State.Identity().State == datadir.Left {
		return o
	}
	o.Leader, _, _ = t.Leader()
	for _, m := range t.Machine.Members() {
		if t.State.InConfig(m.ID) {
			o.Members = append(o.Members, m)
		}
	}
	return o
}

// VotersAt returns the voters as member id knows them.
func (t *Tracker) VotersAt(ctx context.Context, id string) (voters []string, err error) {
	if id == t.State.ID {
		return t.State.Voters(), nil
	}
	view, err := TopicMembers.Call(ctx, rpc.ByID(t.Trans), id, nil)
	for _, m := range view.Members {
		if !m.Learner {
			voters = append(voters, m.ID)
		}
	}
	return voters, err
}

// CheckRemoved returns an error if this node was removed from its cluster.
func (t *Tracker) CheckRemoved() error { return t.Former.checkRemoved() }

// MarkReady records that the first entry of the given term has been applied.
func (t *Tracker) MarkReady(term uint64) { t.ready.Store(term) }
