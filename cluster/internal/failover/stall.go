package failover

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// When a host stalls, often with several members on it, all timers fire on resume before any
// pending message is read. The leader sees no responses and the followers see no leader. Since no
// node has failed, the code below lets the same leader resume. See "Stalls" in cluster/DESIGN.md.

// ObserveAppend records the sender and term of an AppendEntries request.
func (s *Elector) ObserveAppend(req *raft.AppendEntriesRequest) {
	if s.delay.Load() != nil {
		s.delay.Store(nil)
	}
	if now := s.Sender.Load(); now == nil || now.Term != req.Term || now.Leader != string(req.ID) {
		s.Sender.Store(&replica.LeaderTerm{Leader: string(req.ID), Term: req.Term})
	}
}

// BecameLeader records that this node sends the entries of term.
func (s *Elector) BecameLeader(term uint64) {
	s.Sender.Store(&replica.LeaderTerm{Leader: s.State.ID, Term: term})
}

// DelaysPreVote reports whether to withhold a pre-vote, incoming or outgoing, because this node
// just stalled and may have unread heartbeats. The previous term's leader is exempt. The total
// delay is capped at one heartbeat timeout, because a starved host stalls repeatedly and may really
// have lost its leader.
func (s *Elector) DelaysPreVote(req *raft.RequestPreVoteRequest) bool {
	now, since := s.Stalls.Look()
	last := s.Sender.Load()
	if since >= s.Timing.Heartbeat || last == nil || *last == (replica.LeaderTerm{Leader: string(req.ID), Term: req.Term - 1}) {
		return false
	}
	if r := s.State.Raft.Load(); r != nil && r.State() == raft.Leader { // the delay starts when it steps down
		return true
	}
	h := s.delay.Load()
	if h == nil || h.term != req.Term {
		h = &preVoteDelay{req.Term, now}
		s.delay.Store(h)
	}
	return now-h.from < s.Timing.Heartbeat
}

// preVoteDelay records when the delay for a term began, on a clock that excludes stalls.
type preVoteDelay struct {
	term uint64
	from time.Duration
}

// Reclaim campaigns again after this node lost its lease, provided that a majority now responds and
// has elected no other leader. It gives up once the election timeouts take over. It does nothing
// after a leadership transfer, whose target may be campaigning.
func (s *Elector) Reclaim(term uint64) {
	if s.Transferer.OfferedIn(term) {
		return
	}
	ctx, cancel := context.WithTimeout(s.Tasks.Ctx, 2*s.Timing.Heartbeat)
	defer cancel()
	for backoff := time.Millisecond; s.canReclaim(term) && ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		if !s.unopposed(ctx, term) {
			task.Sleep(ctx, backoff)
			continue
		}
		if s.Trans.Stand(ctx, func() bool { return s.canReclaim(term) }) {
			s.Log.Info("no majority answered for a moment, and nobody else was elected: standing for election again", "term", term)
		}
		return
	}
}

// canReclaim reports whether this node has stepped down in term, knows no new leader, and may
// campaign.
func (s *Elector) canReclaim(term uint64) bool {
	r := s.State.Raft.Load()
	if r == nil || r.State() != raft.Follower || r.CurrentTerm() != term || s.Disk.Short() || !s.eligible() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == ""
}

// unopposed reports whether a majority, counting this node, is still in term and so has elected no
// other leader. It waits for stalled nodes to respond.
func (s *Elector) unopposed(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := s.State.OtherVoters()
	terms := make(chan uint64, len(others))
	for _, id := range others {
		go func() {
			answer, err := s.Trans.Call(ctx, id, rpc.KindTerm, make([]byte, 8))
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
