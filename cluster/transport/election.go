package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

var (
	errMuted   = errors.New("not sending Raft messages: disk is not responding")
	errPinned  = errors.New("not campaigning: an entry from an earlier term is being submitted")
	errAbstain = errors.New("not campaigning: disk is nearly full, state has diverged, data directory is an older copy, or entries did not commit")
)

// Mute controls whether outgoing Raft RPCs are dropped. A muted leader sends no heartbeats, so the
// other nodes elect a new one. Calls and RPC responses are unaffected.
func (t *Transport) Mute(on bool) { t.muted.Store(on) }

// Abstain controls whether this node is barred from starting elections. An abstaining node still
// accepts a leadership transfer.
func (t *Transport) Abstain(on bool) { t.abstains.Store(on) }

// PinTerm keeps this node from requesting votes until each call is matched by UnpinTerm. hashicorp/raft appends an
// entry in whichever term is current when it receives the entry. Without the pin, a delayed entry could be appended in
// a term that this node wins later, after another leader has committed newer writes.
func (t *Transport) PinTerm() { t.pins.Add(1) }

// UnpinTerm undoes one call of PinTerm.
func (t *Transport) UnpinTerm() { t.pins.Add(-1) }

// checkCampaign returns an error if this node must not request votes.
func (r *raftTransport) checkCampaign(transfer bool) error {
	switch t := r.t; {
	case t.muted.Load():
		return errMuted
	case t.pins.Load() > 0:
		return errPinned
	case t.abstains.Load() && !transfer:
		return errAbstain
	}
	return nil
}

// RequestPreVote implements raft.WithPreVote.
func (r *raftTransport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := r.checkCampaign(false); err != nil {
		return err
	}
	if refusal, ok := r.inbox.intercept(req).(*raft.RequestPreVoteResponse); ok {
		*resp = *refusal
		return nil
	}
	err := r.roundTrip(string(id), req, resp)
	if err == nil && resp.Granted && r.t.cfg.OnPreVoteGranted != nil {
		r.t.cfg.OnPreVoteGranted()
		r.inbox.awaitIdle() // Raft picks among pending events at random
	}
	return err
}

// RequestVote implements raft.Transport.
func (r *raftTransport) RequestVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := r.checkCampaign(req.LeadershipTransfer); err != nil {
		return err
	}
	if r.t.cfg.OnVoteRequest != nil {
		defer r.t.cfg.OnVoteRequest(string(id), req.Term)()
	}
	return r.roundTrip(string(id), req, resp)
}

// TimeoutNow implements raft.Transport.
func (r *raftTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if r.t.muted.Load() {
		return errMuted
	}
	return r.roundTrip(string(id), req, resp)
}
