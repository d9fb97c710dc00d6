package cluster

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// When a host stalls, often with several members on it, all timers fire on resume before any
// pending message is read. The leader sees no responses and the followers see no leader. Since no
// node has failed, the code below lets the same leader resume. See "Stalls" in cluster/DESIGN.md.

// observeAppend records the sender and term of an AppendEntries request.
func (s *elector) observeAppend(req *raft.AppendEntriesRequest) {
	if s.delay.Load() != nil {
		s.delay.Store(nil)
	}
	if now := s.sender.Load(); now == nil || now.Term != req.Term || now.Leader != string(req.ID) {
		s.sender.Store(&leaderTerm{Leader: string(req.ID), Term: req.Term})
	}
}

// becameLeader records that this node sends the entries of term.
func (s *elector) becameLeader(term uint64) {
	s.sender.Store(&leaderTerm{Leader: s.state.id, Term: term})
}

// delaysPreVote reports whether to withhold a pre-vote, incoming or outgoing, because this node
// just stalled and may have unread heartbeats. The previous term's leader is exempt. The total
// delay is capped at one heartbeat timeout, because a starved host stalls repeatedly and may really
// have lost its leader.
func (s *elector) delaysPreVote(req *raft.RequestPreVoteRequest) bool {
	now, since := s.stalls.Look()
	last := s.sender.Load()
	if since >= s.timing.heartbeat || last == nil || *last == (leaderTerm{Leader: string(req.ID), Term: req.Term - 1}) {
		return false
	}
	if r := s.state.raft.Load(); r != nil && r.State() == raft.Leader { // the delay starts when it steps down
		return true
	}
	h := s.delay.Load()
	if h == nil || h.term != req.Term {
		h = &preVoteDelay{req.Term, now}
		s.delay.Store(h)
	}
	return now-h.from < s.timing.heartbeat
}

// preVoteDelay records when the delay for a term began, on a clock that excludes stalls.
type preVoteDelay struct {
	term uint64
	from time.Duration
}

// reclaim campaigns again after this node lost its lease, provided that a majority now responds and
// has elected no other leader. It gives up once the election timeouts take over. It does nothing
// after a leadership transfer, whose target may be campaigning.
func (s *elector) reclaim(term uint64) {
	if s.transferer.offeredIn(term) {
		return
	}
	ctx, cancel := context.WithTimeout(s.tasks.ctx, 2*s.timing.heartbeat)
	defer cancel()
	for backoff := time.Millisecond; s.canReclaim(term) && ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		if !s.unopposed(ctx, term) {
			sleep(ctx, backoff)
			continue
		}
		if s.trans.Stand(ctx, func() bool { return s.canReclaim(term) }) {
			s.log.Info("no majority answered for a moment, and nobody else was elected: standing for election again", "term", term)
		}
		return
	}
}

// canReclaim reports whether this node has stepped down in term, knows no new leader, and may
// campaign.
func (s *elector) canReclaim(term uint64) bool {
	r := s.state.raft.Load()
	if r == nil || r.State() != raft.Follower || r.CurrentTerm() != term || s.disk.Short() || !s.eligible() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == ""
}

// unopposed reports whether a majority, counting this node, is still in term and so has elected no
// other leader. It waits for stalled nodes to respond.
func (s *elector) unopposed(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := s.state.otherVoters()
	terms := make(chan uint64, len(others))
	for _, id := range others {
		go func() {
			answer, err := s.trans.Call(ctx, id, kindTerm, make([]byte, 8))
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
