package cluster

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
)

// transferer transfers leadership to another voter.
type transfers struct {
	*core
	leadership *leadership
	outbox     *outbox
	peers      *peers
	oneChange  turn

	offered atomic.Uint64 // last term in which this node started a transfer
}

// ctxMutex is a mutex whose Lock can be canceled. It is a channel, so waiting for it does not stop
// the clock in a synctest bubble.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) lock(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) unlock() { <-t }

// transfer asks the leader to transfer leadership to id; "" picks the best candidate.
func (t *transfers) transfer(ctx context.Context, id string) error {
	if t.identity().State == datadir.Pristine {
		return refusedf("%s is alone; there is no other voter", t.cfg.NodeID)
	}
	return t.leadership.atLeader(ctx, kindTransfer, target{id}, func(ctx context.Context) error { return t.here(ctx, id) })
}

func (t *transfers) here(ctx context.Context, id string) error {
	if _, ok := t.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	others := t.otherVoters()
	switch {
	case id == t.cfg.NodeID:
		return nil
	case len(others) == 0:
		return refusedf("%s is the only voter", t.cfg.NodeID)
	case id != "" && !slices.Contains(others, id):
		return refusedf("no voter has the id %q", id)
	}
	if id != "" {
		if p, err := t.peers.askProgress(ctx, id); err == nil && p.Diverged {
			return refusedf("the state of %s differs from the others'; rebuild it with RAFT.REBUILD %s first", id, id)
		}
	}
	return t.to(ctx, id)
}

// stepDown transfers leadership if this node is the leader and there is another voter; led reports
// whether it tried.
func (t *transfers) handOver(ctx context.Context) (led bool, err error) {
	if _, leading := t.leadership.serving(); !leading || len(t.otherVoters()) == 0 {
		return false, nil
	}
	return true, t.to(ctx, "")
}

// transferTo transfers leadership to id, or to the best candidate if id is empty. It pauses
// proposals and drains the entry in flight first, so no outcome becomes unknown. It returns once
// the new leader is known; queued proposals are then redirected.
func (t *transfers) to(ctx context.Context, id string) error {
	if err := t.oneChange.lock(ctx); err != nil {
		return err
	}
	defer t.oneChange.unlock()
	if id == "" { // choose before pausing proposals, because a voter may be slow to respond
		id = t.successor(ctx)
	}
	if id == "" {
		return refusedf("leadership not transferred: no voter that may lead answers")
	}
	t.outbox.held.Store(true)
	defer func() {
		t.outbox.held.Store(false)
		t.changed.Broadcast()
	}()
	for t.outbox.flight.Load() != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		pause(ctx, time.Millisecond)
	}
	defer t.trans.KeepAwake()()
	r := t.raft.Load()
	term := r.CurrentTerm()
	t.offered.Store(term)
	if err := r.ask(func() raft.Future {
		return r.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
	}); err != nil && !t.takesOver(ctx, id, term) {
		return refusedf("leadership not transferred: %v", err)
	}
	wait, cancel := context.WithTimeout(ctx, t.cfg.LeaderWait)
	defer cancel()
	for wait.Err() == nil {
		changed := t.changed.C()
		if _, _, ok := t.leadership.leader(); ok && r.State() != raft.Leader {
			return nil
		}
		select {
		case <-changed:
		case <-wait.Done():
		}
	}
	return nil
}

// takesOver reports whether id wins a later term even though hashicorp/raft has abandoned the
// transfer. It waits only one election timeout, which a slow disk can exceed.
func (t *transfers) takesOver(ctx context.Context, id string, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*t.timing.heartbeat)
	defer cancel()
	for ; ctx.Err() == nil; pause(ctx, retryPause) {
		if p, err := t.peers.askProgress(ctx, id); err != nil || p.Role != api.Candidate {
			return err == nil && p.Role == api.Leader && p.Term > term
		}
	}
	return false
}

// successor returns the best voter to lead next, or "". It skips voters that are shutting down.
func (t *transfers) successor(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	voters := t.peers.askVoters(ctx)
	maps.DeleteFunc(voters, func(_ string, p progress) bool { return p.Ending })
	id, _ := fittestOf(voters)
	return id
}
