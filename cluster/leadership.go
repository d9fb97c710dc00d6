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
	"github.com/raftkv/raftkv/fsm/system"
)

// leadership knows who leads, and whether this node may serve. It also runs requests that only
// the leader can do: here, or by a call to the leader.
type leadership struct {
	*core
	book      *datadir.Book
	disk      *diskState
	diverged  *diverged
	former    *formerCluster
	lifecycle *lifecycle

	ready atomic.Uint64 // the term whose first entry of ours is applied
}

// serving returns the current term, and whether this node may propose and answer reads in it.
// It must lead, and its process must count as the node (claimant). An entry of its own of this
// term must be applied here: then everything of earlier terms is applied, too.
func (l *leadership) serving() (term uint64, ok bool) {
	r := l.raft.Load()
	if r == nil {
		return 0, false
	}
	term = r.CurrentTerm()
	return term, r.State() == raft.Leader && l.ready.Load() == term && r.CurrentTerm() == term && l.trans.Admitted() && !l.disk.hangs() && !l.diverged.on()
}

// settled reports, on the leader, whether everything acknowledged before its term is applied
// here.
func (l *leadership) settled() bool {
	r := l.raft.Load()
	return r == nil && l.lifecycle.alone() || r != nil && l.ready.Load() == r.CurrentTerm()
}

// leader returns the leader with its announced addresses. self says whether it is this node;
// ok is false if no leader is known to be alive.
func (l *leadership) leader() (m system.Member, self, ok bool) {
	r := l.raft.Load()
	switch {
	case l.identity().State == datadir.Left:
		m, ok = l.former.leader()
		return m, false, ok
	case l.lifecycle.hearsay.loading.Load():
		return l.lifecycle.hearsay.leader()
	case r == nil && l.lifecycle.alone():
		return l.self(), true, true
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
	case string(id) == l.cfg.NodeID && l.diverged.on(): // not for long
		return system.Member{}, false, false
	case string(id) == l.cfg.NodeID:
		return l.selfAsVoter(), true, true
	}
	if !l.trans.Linked(string(id)) {
		// Its process is gone. Clients are not sent there, but wait for the next leader.
		return system.Member{}, false, false
	}
	// If the member is not known, an entry that announces it is still to come.
	m, ok = l.member(string(id))
	return m, false, ok
}

// member returns the addresses that a node announced, as applied here. While this node has not
// caught up after a restart, the address book knows newer ones. Of itself this node knows best:
// it may have moved since.
func (l *leadership) member(id string) (system.Member, bool) {
	m, ok := l.known(id)
	if id == l.cfg.NodeID {
		me := l.self()
		me.Learner = m.Learner
		return me, true
	}
	return m, ok
}

// known is like member, but without what this node knows about itself.
func (l *leadership) known(id string) (system.Member, bool) {
	members, newer := l.book.Members(l.applied.index.Load())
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

// elsewhere returns an error if another node leads (NotLeaderError), or if this node was
// removed.
func (l *leadership) elsewhere() error {
	if err := l.former.refusal(); err != nil {
		return err
	}
	if r := l.raft.Load(); r == nil || r.State() == raft.Leader && !l.disk.hangs() {
		return nil
	}
	if leader, self, ok := l.leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// astray is the error that a diverged node answers with instead of data. It names the leader.
// It is nil if this node has not diverged, or knows no leader.
func (l *leadership) astray() error {
	if !l.diverged.on() {
		return nil
	}
	if leader, self, ok := l.leader(); ok && !self {
		return &api.NotLeaderError{Leader: leader}
	}
	return nil
}

// absent is the error that a node answers reads with if it was removed or has diverged.
func (l *leadership) absent() error {
	if err := l.former.refusal(); err != nil {
		return err
	}
	return l.astray()
}

// awaitServing waits until this node leads and is ready.
func (l *leadership) awaitServing(ctx context.Context) error {
	for {
		changed := l.changed.C()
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

// atLeader is askLeader for a request that has no answer but success.
func (l *leadership) atLeader(ctx context.Context, k transport.Kind, req any, here func(context.Context) error) error {
	return l.askLeader(ctx, request{kind: k, body: req}, here)
}

// askLeader runs a request on the leader: here, or by a call. It waits for a leader for as long
// as all requests do.
func (l *leadership) askLeader(ctx context.Context, req request, here func(context.Context) error) error {
	if l.identity().State == datadir.Left {
		return refusedf("%s was removed from its cluster; ask a member", l.cfg.NodeID)
	}
	wait, cancel := context.WithTimeout(ctx, l.cfg.LeaderWait)
	defer cancel()
	for {
		changed := l.changed.C()
		leader, self, ok := l.leader()
		err := error(api.ErrNoLeader)
		switch _, serving := l.serving(); {
		case ok && self && serving, l.identity().State == datadir.Pristine:
			err = here(ctx)
		case ok && !self:
			err = l.ask(ctx, leader.ID, req)
		}
		retry := errors.Is(err, api.ErrNoLeader) || errors.Is(err, transport.ErrNotSent)
		if err == nil || !retry {
			return err
		}
		if !l.nextTry(wait, changed) {
			return api.ErrNoLeader
		}
	}
}

// nextTry waits for a change, or for a moment. It reports whether there is time for another try.
func (l *leadership) nextTry(wait context.Context, changed <-chan struct{}) bool {
	t := time.NewTimer(5 * retryPause)
	defer t.Stop()
	select {
	case <-changed:
		pause(wait, retryPause)
	case <-t.C:
	case <-wait.Done():
	}
	return wait.Err() == nil
}
