package leadership

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

// Transferer transfers leadership to another voter.
type Transferer struct {
	State      *replica.State
	Trans      *transport.Transport
	LeaderWait time.Duration

	Leadership *Tracker
	Acks       Acks
	Outbox     Outbox
	Peers      Peers
	Surveyor   Surveyor
	ChangeMu   task.Mutex // serializes membership changes, transfers and upgrades
	// Latency returns the round trip to a voter, and the duration of its disk writes.
	Latency func(id string) (roundTrip, write time.Duration)

	LastTransferTerm atomic.Uint64 // last term in which this node started a transfer
	backoff          targetBackoff
	badLinks         badLinks
	blockedReads     atomic.Int32 // calls of hasBacklog that have exceeded maxBacklogRead
}

// Transfer asks the leader to transfer leadership to the given voter, or to the best candidate if
// id is empty.
func (t *Transferer) Transfer(ctx context.Context, id string) error {
	if t.State.Identity().State == datadir.Uninitialized {
		return api.Refusef("%s is alone; there is no other voter", t.State.ID)
	}
	r := TransferRequest{ID: id, Author: api.AuthorOf(ctx)}
	return t.Leadership.AtLeader(ctx, rpc.NewRequest(TopicTransfer, r, nil), func(ctx context.Context) error { return t.HandleTransfer(ctx, r) })
}

// Request asks a leader to transfer leadership to this node.
func (t *Transferer) Request(ctx context.Context, leader string) error {
	_, err := TopicTransfer.Call(ctx, rpc.ByID(t.Trans), leader, TransferRequest{ID: t.State.ID, Surveyed: true})
	return err
}

// TopicTransfer calls HandleTransfer on the leader.
var TopicTransfer = rpc.NewTopic[TransferRequest, struct{}](rpc.KindTransfer)

// HandleTransfer validates the target and transfers leadership. It runs on the leader.
func (t *Transferer) HandleTransfer(ctx context.Context, r TransferRequest) error {
	if _, ok := t.Leadership.Serving(); !ok {
		return api.ErrNoLeader
	}
	if err := t.State.CheckAuthor(r.Author); err != nil {
		return err
	}
	id, others := r.ID, t.State.OtherVoters()
	switch {
	case id == t.State.ID:
		return nil
	case len(others) == 0:
		return api.Refusef("%s is the only voter", t.State.ID)
	case id != "" && !slices.Contains(others, id):
		return api.Refusef("no voter has the id %q", id)
	}
	target := id
	if target == "" {
		target = t.Successor(ctx)
	}
	// If a survey chose the target, it need not show that it keeps pace: clients are already waiting for the transfer.
	rounds := 0
	if !r.Surveyed {
		if err := t.checkTarget(ctx, target); err != nil {
			return err
		}
		rounds = paceRounds
	}
	if err := t.transfer(ctx, target, rounds); err != nil {
		return err
	}
	switch leader, self, ok := t.Leadership.Leader(); {
	case !ok:
		return api.ErrUnknownOutcome
	case self, id != "" && leader.ID != id:
		return api.Refusef("leadership not transferred to %s: %s won the election", target, leader.ID)
	}
	return nil
}

var errNoSuccessor = api.Refusef("leadership not transferred: no voter that may lead answers")

// checkTarget refuses a voter that would stall the cluster, or give leadership back at once. A voter that is busy or
// has a bad link gets LeaderWait to recover, because it may have just restarted, or may not know of a new voter yet.
func (t *Transferer) checkTarget(ctx context.Context, id string) error {
	const pause = 100 * time.Millisecond
	if id == "" {
		return errNoSuccessor
	}
	for end := time.Now().Add(t.LeaderWait); ; {
		poll, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
		_, err := t.Peers.FetchProgress(poll, id)
		if cancel(); err != nil {
			return api.Refusef("leadership not transferred: %s does not answer: %v", id, err)
		}
		view := t.Surveyor.Poll(ctx)
		var obstacle string
		switch target := view.Grade(id); {
		case target.Silent:
			obstacle = "does not answer in time"
		case target.Diverged:
			return api.Refusef("leadership not transferred: %s has diverged; RAFT.DOCTOR shows how to repair it", id)
		case target.Ending:
			return api.Refusef("leadership not transferred: %s is shutting down", id)
		case target.Short && !view.Voters[t.State.ID].Short:
			return api.Refusef("leadership not transferred: %s has a full or stalled disk", id)
		case target.Busy:
			obstacle = "is busy applying the log"
		case target.Isolated:
			obstacle = "cannot connect to a majority of the voters"
		case t.badLinks.judge(id, t.Surveyor.Survey(ctx).WorstLink(id)) == ranking.Bad:
			obstacle = "has a bad link to another voter, or had one in the last minute; check for lost or slow packets"
		default:
			return nil
		}
		if time.Now().After(end) || !sleep.For(ctx, pause) {
			return api.Refusef("leadership not transferred: %s %s", id, obstacle)
		}
	}
}

// StepDown transfers leadership if this node is the leader and there is another voter. The boolean
// result reports whether a transfer was attempted.
func (t *Transferer) StepDown(ctx context.Context) (attempted bool, err error) {
	if _, leading := t.Leadership.Serving(); !leading || len(t.State.OtherVoters()) == 0 {
		return false, nil
	}
	return true, t.TransferTo(ctx, "")
}

// TransferTo transfers leadership to id, or to the best candidate if id is empty. Writes continue
// until the target keeps pace with the log. TransferTo then pauses proposals and drains the entries
// in flight, so no outcome becomes unknown. It returns once the new leader is known; queued proposals
// are then redirected.
func (t *Transferer) TransferTo(ctx context.Context, id string) error {
	return t.transfer(ctx, id, paceRounds)
}

// transfer is TransferTo for a target that must first keep pace for the given number of rounds.
func (t *Transferer) transfer(ctx context.Context, id string, rounds int) error {
	if err := t.ChangeMu.Lock(ctx); err != nil {
		return err
	}
	defer t.ChangeMu.Unlock()
	if id == "" {
		id = t.Successor(ctx)
	}
	if id == "" {
		return errNoSuccessor
	}
	r := t.State.Raft.Load()
	term := r.CurrentTerm()
	if err := t.awaitPace(ctx, id, term, rounds); err != nil {
		return err
	}
	t.Outbox.SetPaused(true)
	defer func() {
		t.Outbox.SetPaused(false)
		t.State.Changed.Broadcast()
	}()
	if err := t.Outbox.Drain(ctx); err != nil {
		return err
	}
	if !t.awaitStored(ctx, id, term, r.LastIndex()) {
		t.backoff.record(id, false)
		return errBehind(id)
	}
	return t.offer(ctx, id, term)
}

// offer asks the target to campaign, and waits for the next leader.
//
// It does not use hashicorp/raft's own transfer, which refuses all entries until its goroutine returns,
// even after its timeout and in later terms. That goroutine waits for the network, and can block
// forever on a channel (hashicorp/raft#696).
func (t *Transferer) offer(ctx context.Context, id string, term uint64) error {
	r := t.State.Raft.Load()
	t.LastTransferTerm.Store(term)
	deposed := func() bool { return r.State() != raft.Leader || r.CurrentTerm() != term }
	campaign, cancel := context.WithTimeout(ctx, t.electionTimeout(id))
	defer cancel()
	err := t.Trans.AskToCampaign(campaign, id)
	if err == nil {
		err = t.State.Changed.Until(campaign, deposed)
	}
	if err != nil && !deposed() && !t.awaitTakeover(ctx, id, term) && !deposed() {
		t.backoff.record(id, false)
		return api.Refusef("leadership not transferred: %s did not take over: %v", id, err)
	}
	wait, cancel := context.WithTimeout(ctx, t.LeaderWait)
	defer cancel()
	_ = t.State.Changed.Until(wait, func() bool { // this node has stepped down even if this times out
		_, self, ok := t.Leadership.Leader()
		return ok && !self || r.CurrentTerm() != term && r.State() == raft.Leader
	})
	_, leader := r.LeaderWithID()
	t.backoff.record(id, string(leader) == id)
	return nil
}

// awaitTakeover reports whether the target wins a later term although it has not done so within one
// election timeout, which a target with a slow disk can exceed.
func (t *Transferer) awaitTakeover(ctx context.Context, id string, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*t.electionTimeout(id))
	defer cancel()
	for ; ctx.Err() == nil; sleep.For(ctx, replica.RetryInterval) {
		if p, err := t.Peers.FetchProgress(ctx, id); err != nil || p.Role != api.Candidate {
			return err == nil && p.Role == api.Leader && p.Term > term
		}
	}
	return false
}

// Successor returns the best voter to lead next, or "".
func (t *Transferer) Successor(ctx context.Context) string {
	if ranked := t.Surveyor.Poll(ctx).Rank(); len(ranked) > 0 {
		return ranked[0].ID
	}
	return ""
}

// TransferRequest names the target of a leadership transfer; "" lets the leader choose.
type TransferRequest struct {
	ID     string
	Author *system.Stamp `json:",omitempty"`
	// Surveyed indicates that the target was chosen by a survey, so the leader need not check it.
	Surveyed bool `json:",omitempty"`
}

// OfferedIn reports whether this node started a transfer in term.
func (t *Transferer) OfferedIn(term uint64) bool { return t.LastTransferTerm.Load() == term }
