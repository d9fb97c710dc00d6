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
	"github.com/raftkv/raftkv/cluster/transport"
)

// transferer transfers leadership to another voter.
type transferer struct {
	state      *core
	trans      *transport.Transport
	timing     timing
	leaderWait time.Duration

	leadership *tracker
	outbox     *outbox
	peers      *peers
	changeMu   ctxMutex

	offered atomic.Uint64 // last term in which this node started a transfer
}

// transfer asks the leader to transfer leadership to id; "" picks the best candidate.
func (t *transferer) transfer(ctx context.Context, id string) error {
	if t.state.identity().State == datadir.Pristine {
		return api.Refusef("%s is alone; there is no other voter", t.state.id)
	}
	return t.leadership.atLeader(ctx, kindTransfer, transferRequest{id}, func(ctx context.Context) error { return t.handleTransfer(ctx, id) })
}

// handleTransfer validates the target and transfers leadership. It runs on the leader.
func (t *transferer) handleTransfer(ctx context.Context, id string) error {
	if _, ok := t.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	others := t.state.otherVoters()
	switch {
	case id == t.state.id:
		return nil
	case len(others) == 0:
		return api.Refusef("%s is the only voter", t.state.id)
	case id != "" && !slices.Contains(others, id):
		return api.Refusef("no voter has the id %q", id)
	}
	if id != "" {
		if p, err := t.peers.fetchProgress(ctx, id); err == nil && p.Diverged {
			return api.Refusef("the state of %s differs from the others'; rebuild it with RAFT.REBUILD %s first", id, id)
		}
	}
	return t.transferTo(ctx, id)
}

// stepDown transfers leadership if this node is the leader and there is another voter; led reports
// whether it tried.
func (t *transferer) stepDown(ctx context.Context) (led bool, err error) {
	if _, leading := t.leadership.serving(); !leading || len(t.state.otherVoters()) == 0 {
		return false, nil
	}
	return true, t.transferTo(ctx, "")
}

// transferTo transfers leadership to id, or to the best candidate if id is empty. It pauses
// proposals and drains the entry in flight first, so no outcome becomes unknown. It returns once
// the new leader is known; queued proposals are then redirected.
func (t *transferer) transferTo(ctx context.Context, id string) error {
	if err := t.changeMu.lock(ctx); err != nil {
		return err
	}
	defer t.changeMu.unlock()
	if id == "" { // choose before pausing proposals, because a voter may be slow to respond
		id = t.successor(ctx)
	}
	if id == "" {
		return api.Refusef("leadership not transferred: no voter that may lead answers")
	}
	t.outbox.setPaused(true)
	defer func() {
		t.outbox.setPaused(false)
		t.state.changed.Broadcast()
	}()
	if err := t.outbox.drain(ctx); err != nil {
		return err
	}
	defer t.trans.KeepAwake()()
	r := t.state.raft.Load()
	term := r.CurrentTerm()
	t.offered.Store(term)
	if err := r.do(func() raft.Future {
		return r.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
	}); err != nil && !t.takesOver(ctx, id, term) {
		return api.Refusef("leadership not transferred: %v", err)
	}
	wait, cancel := context.WithTimeout(ctx, t.leaderWait)
	defer cancel()
	for wait.Err() == nil {
		changed := t.state.changed.C()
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
func (t *transferer) takesOver(ctx context.Context, id string, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*t.timing.heartbeat)
	defer cancel()
	for ; ctx.Err() == nil; sleep(ctx, retryInterval) {
		if p, err := t.peers.fetchProgress(ctx, id); err != nil || p.Role != api.Candidate {
			return err == nil && p.Role == api.Leader && p.Term > term
		}
	}
	return false
}

// successor returns the best voter to lead next, or "". It skips voters that are shutting down.
func (t *transferer) successor(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	voters := t.peers.pollVoters(ctx)
	maps.DeleteFunc(voters, func(_ string, p progress) bool { return p.Ending })
	id, _ := pickSuccessor(voters)
	return id
}

// transferRequest names the target of a leadership transfer; "" lets the leader choose.
type transferRequest struct{ ID string }

// offeredIn reports whether this node started a transfer in term.
func (t *transferer) offeredIn(term uint64) bool { return t.offered.Load() == term }
