package failover

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// When a host stalls, often with several members on it, all timers fire on resume before any
// pending message is read. The leader sees no responses and the followers see no leader. Since no
// node has failed, the code below lets the same leader resume. See "Stalls" in DESIGN.md.

// ObserveAppend records the sender and term of an AppendEntries request.
func (e *Elector) ObserveAppend(req *raft.AppendEntriesRequest) {
	if e.delay.Load() != nil {
		e.delay.Store(nil)
	}
	if now := e.Sender.Load(); now == nil || now.Term != req.Term || now.Leader != string(req.ID) {
		e.Sender.Store(&replica.LeaderTerm{Leader: string(req.ID), Term: req.Term})
		if in := e.nominatedIn.Load(); in > 0 && req.Term > in && e.nominatedIn.CompareAndSwap(in, 0) {
			// This node was asked to campaign, but another node won. Without probation, each new leader would nominate
			// this node again.
			e.PutOnProbation(req.Term)
		}
	}
}

// AcceptNomination reports whether to obey a TimeoutNow request. The request carries no term, so obeying a delayed one
// would depose the leader that has since replaced its sender.
func (e *Elector) AcceptNomination(sender string) bool {
	if now, known := e.State.LeaderTerm(); known && now.Leader != sender || !known && e.Ballot.InProgress() {
		return false
	}
	e.nominatedIn.Store(e.State.Term())
	return true
}

// BecameLeader records this node as the sender of AppendEntries requests in the given term.
func (e *Elector) BecameLeader(term uint64) {
	e.nominatedIn.Store(0)
	e.Sender.Store(&replica.LeaderTerm{Leader: e.State.ID, Term: term})
}

// DelaysPreVote reports whether to withhold a pre-vote, incoming or outgoing, because this node
// just stalled and may have unread heartbeats. The previous term's leader is exempt. The total
// delay is capped at one heartbeat timeout, because a starved host stalls repeatedly and may really
// have lost its leader.
func (e *Elector) DelaysPreVote(req *raft.RequestPreVoteRequest) bool {
	now, since := e.Stalls.Check()
	last := e.Sender.Load()
	if since >= e.Timing.Heartbeat || last == nil || *last == (replica.LeaderTerm{Leader: string(req.ID), Term: req.Term - 1}) {
		return false
	}
	if r := e.State.Raft.Load(); r != nil && r.State() == raft.Leader { // for a leader, the capped delay starts only when it steps down
		return true
	}
	h := e.delay.Load()
	if h == nil || h.term != req.Term {
		h = &preVoteDelay{req.Term, now}
		e.delay.Store(h)
	}
	return now-h.from < e.Timing.Heartbeat
}

// preVoteDelay records when the delay for a term began, on a clock that excludes stalls.
type preVoteDelay struct {
	term uint64
	from time.Duration
}

// RegainLeadership starts an election after this node lost its leader lease, provided that a
// majority now responds and has elected no other leader. It gives up once Raft's regular election
// timeout would have fired. It does nothing after a leadership transfer, whose target may be
// campaigning.
func (e *Elector) RegainLeadership(term uint64) {
	if e.Transferer.OfferedIn(term) {
		return
	}
	if e.canRegainLeadership(term) && e.lostQuorumAgain() {
		e.Log.Warn("lost the quorum again; leaving the election to other voters", "term", term)
		e.PutOnProbation(term)
		return
	}
	ctx, cancel := context.WithTimeout(e.Tasks.Ctx, 2*e.measured().Heartbeat)
	defer cancel()
	for backoff := time.Millisecond; e.canRegainLeadership(term) && ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		if !e.unopposed(ctx, term) {
			sleep.For(ctx, backoff)
			continue
		}
		if e.Trans.Campaign(ctx, func() bool { return e.canRegainLeadership(term) }) {
			e.Log.Info("briefly lost the quorum and no other leader was elected; starting an election", "term", term)
		}
		return
	}
}

// lostQuorumAgain records a loss of the quorum, unless a stall of this node explains it. It reports whether there was
// another one recently, as on a flapping link.
func (e *Elector) lostQuorumAgain() bool {
	const window = 10 * time.Second
	if _, sinceStall := e.Stalls.Check(); sinceStall < 2*e.Timing.Heartbeat {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	previous := e.lostQuorumAt
	e.lostQuorumAt = time.Now()
	return time.Since(previous) < window
}

// canRegainLeadership reports whether this node has stepped down in the given term, knows no new
// leader, and may campaign.
func (e *Elector) canRegainLeadership(term uint64) bool {
	r := e.State.Raft.Load()
	if r == nil || r.State() != raft.Follower || r.CurrentTerm() != term || e.Disk.Low() || !e.Eligible() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == ""
}

// unopposed reports whether a majority, counting this node, is still in the given term and so has
// elected no other leader. It waits for stalled nodes to respond.
func (e *Elector) unopposed(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := e.State.OtherVoters()
	terms := make(chan uint64, len(others))
	for _, id := range others {
		go func() {
			answer, err := e.Trans.Call(ctx, id, rpc.KindTerm, make([]byte, 8))
			if err != nil || len(answer) != 16 {
				terms <- 0
				return
			}
			terms <- binary.LittleEndian.Uint64(answer[8:])
		}()
	}
	same := 1
	for range others {
		switch t := <-terms; {
		case t > term:
			return false
		case t == term:
			same++
		}
		if same > (len(others)+1)/2 {
			return true
		}
	}
	return false
}
