package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
)

// leaderReport is a voter's answer to whether the leader is dead.
type testimony struct {
	Gone bool // the voter has its own evidence and has not heard from a leader since
	// Able indicates that the voter may campaign or already is. LastTerm and Last identify its last
	// log entry.
	Able           bool
	LastTerm, Last uint64
}

// elector starts an election without waiting for a timeout. When the leader's process exits, its
// host closes the connections and refuses new ones, which followers see immediately. See "Fast
// failover" in cluster/DESIGN.md for why this is safe and cannot disturb a healthy leader.
type succession struct {
	*core
	disk      *diskState
	pulse     *clock.StallDetector
	suffrage  *suffrage
	transfers *transfers

	lost   chan struct{}         // signals that the last connection from the leader has closed
	sender atomic.Pointer[reign] // last sender of entries, possibly this node; nil if none
	held   atomic.Pointer[hold]  // nil unless a pre-vote was delayed since entries last arrived

	mu    sync.Mutex
	ended reign     // guarded by mu; the latest leadership known to have ended
	since time.Time // guarded by mu; when that became known
}

func newSuccession(s *succession) *succession {
	s.lost = make(chan struct{}, 1)
	return s
}

// disconnected is called when the last connection from a member closes.
func (s *succession) notice(id string) {
	if now, ok := s.reign(); !ok || now.Leader != id {
		return
	}
	select {
	case s.lost <- struct{}{}:
	default:
	}
}

// run attempts a fast failover each time the leader disconnects.
func (s *succession) watch() {
	s.wg.Go(func() { s.pulse.Watch(s.ctx, s.cfg.Ticker, s.pulsePause) })
	for {
		select {
		case <-s.lost:
		case <-s.ctx.Done():
			return
		}
		if now, ok := s.reign(); ok && now.Leader != s.cfg.NodeID {
			s.succeed(now)
		}
	}
}

// stallCheckInterval returns how often to check for a process stall. A node without peers delays no
// elections, so it only needs to detect stalls as long as a disk hang.
func (s *succession) pulsePause() time.Duration {
	if s.hasCompany() {
		return s.restBeat()
	}
	return calmPause
}

// idleHeartbeat returns the heartbeat interval for an idle follower. A longer interval leaves less
// of the lease to absorb a stall, so it is shortened on a host that has stalled.
func (s *succession) restBeat() time.Duration {
	if s.pulse.Steady() {
		return 2 * s.timing.beat()
	}
	return s.timing.beat()
}

// failOver campaigns if the leader is dead and it is this node's turn. It gives up if the leader is
// alive or once the election timeouts take over.
func (s *succession) succeed(gone reign) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.timing.heartbeat)
	defer cancel()
	// The other followers notice at nearly the same time, so poll quickly.
	for again := time.Millisecond; ctx.Err() == nil; again = min(2*again, 16*time.Millisecond) {
		pause(ctx, again)
		if !s.sees(ctx, gone) {
			if !s.orphaned(gone) && !s.vacant(gone) {
				return
			}
			continue // the leader may still be closing its sockets
		}
		if !s.able() {
			return
		}
		place, agreed := s.canvass(ctx, gone)
		if !agreed || !s.due(place) {
			continue
		}
		if s.trans.Stand(ctx, func() bool { return s.vacant(gone) && s.able() && s.raft.Load().State() == raft.Follower }) {
			s.log.Info("the leader's process is gone: standing for election at once", "leader", gone.Leader, "term", gone.Term)
		}
		return
	}
}

// confirmDead reports whether this node has evidence that the leader's process has exited and has
// not heard from a leader since. Evidence never goes stale, because a restarted process is not a
// leader.
func (s *succession) sees(ctx context.Context, gone reign) bool {
	if s.vacant(gone) {
		return true
	}
	return s.orphaned(gone) && s.trans.Refuses(ctx, gone.Leader) && s.witness(gone)
}

// recordDead records a sign that the leader has exited. It reports false if the leader is still
// connected, in which case the sign is not evidence.
func (s *succession) witness(gone reign) bool {
	at := time.Now() // before the check, so that any later contact has a later timestamp
	if !s.orphaned(gone) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended != gone {
		s.ended, s.since = gone, at
	}
	return true
}

// due reports whether the candidate with this rank may campaign now.
func (s *succession) due(place int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.since) >= time.Duration(place)*s.timing.turn
}

// orphaned reports whether gone is still the known leader but has no connection to this node. All
// of its requests have been handled by then, because EOF is read only after the last response.
func (s *succession) orphaned(gone reign) bool {
	now, ok := s.reign()
	return ok && now == gone && !s.trans.Linked(gone.Leader)
}

// vacant reports whether this node has evidence that the leader is dead and has neither heard from
// a leader nor voted since.
func (s *succession) vacant(gone reign) bool {
	s.mu.Lock()
	ended, since := s.ended, s.since
	s.mu.Unlock()
	r := s.raft.Load()
	if ended != gone || r == nil || r.State() == raft.Leader || r.LastContact().After(since) {
		return false
	}
	now, known := s.reign()
	return !known || now == gone
}

// eligible reports whether this node may campaign.
func (s *succession) able() bool {
	return !s.suffrage.abstains() && !s.disk.hangs() && s.identity().State != datadir.Left && slices.Contains(s.voters(), s.cfg.NodeID)
}

// pollVoters asks the voters whether the leader is dead. agreed reports whether a majority has
// evidence; even a live leader could then commit nothing. rank is the number of voters that should
// campaign before this node.
func (s *succession) canvass(ctx context.Context, gone reign) (place int, agreed bool) {
	ctx, cancel := context.WithTimeout(ctx, s.timing.turn/2)
	defer cancel()
	type reply struct {
		id string
		t  testimony
	}
	voters := s.voters()
	replies := make(chan reply, len(voters))
	for _, id := range voters {
		go func() {
			r := reply{id: id}
			switch id {
			case s.cfg.NodeID:
				r.t = s.testify(ctx, gone)
			case gone.Leader: // a restarted leader knows nothing and may be too busy to respond
			default:
				if s.ask(ctx, id, request{kind: kindSuccession, body: gone, answer: &r.t}) != nil {
					r.t = testimony{}
				}
			}
			replies <- r
		}()
	}
	said := make(map[string]testimony, len(voters))
	for range voters {
		r := <-replies
		said[r.id] = r.t
	}
	return placeOf(s.cfg.NodeID, said)
}

// report returns this node's evidence about a leader.
func (s *succession) testify(ctx context.Context, gone reign) testimony {
	if !s.sees(ctx, gone) {
		return testimony{}
	}
	t := testimony{Gone: true, Able: s.able()}
	t.LastTerm, t.Last = s.raft.Load().lastEntry()
	return t
}

// rankOf returns a node's position in the campaign order. The longest log goes first, because no
// voter can reject it.
func placeOf(me string, said map[string]testimony) (place int, agreed bool) {
	gone := 0
	for id, t := range said {
		if !t.Gone {
			continue
		}
		gone++
		mine := said[me]
		longer := cmp.Or(cmp.Compare(t.LastTerm, mine.LastTerm), cmp.Compare(t.Last, mine.Last), cmp.Compare(me, id))
		if t.Able && longer > 0 {
			place++
		}
	}
	return place, gone > len(said)/2
}

// When a host stalls, often with several members on it, all timers fire on resume before any
// pending message is read. The leader sees no responses and the followers see no leader. Since no
// node has failed, the code below lets the same leader resume. See "Stalls" in cluster/DESIGN.md.

// observeAppend records the sender and term of an AppendEntries request.
func (s *succession) heard(req *raft.AppendEntriesRequest) {
	if s.held.Load() != nil {
		s.held.Store(nil)
	}
	if now := s.sender.Load(); now == nil || now.Term != req.Term || now.Leader != string(req.ID) {
		s.sender.Store(&reign{string(req.ID), req.Term})
	}
}

// becameLeader records that this node sends the entries of term.
func (s *succession) leads(term uint64) { s.sender.Store(&reign{s.cfg.NodeID, term}) }

// delaysPreVote reports whether to withhold a pre-vote, incoming or outgoing, because this node
// just stalled and may have unread heartbeats. The previous term's leader is exempt. The total
// delay is capped at one heartbeat timeout, because a starved host stalls repeatedly and may really
// have lost its leader.
func (s *succession) holdsBack(req *raft.RequestPreVoteRequest) bool {
	now, since := s.pulse.Look()
	last := s.sender.Load()
	if since >= s.timing.heartbeat || last == nil || *last == (reign{string(req.ID), req.Term - 1}) {
		return false
	}
	if r := s.raft.Load(); r != nil && r.State() == raft.Leader { // the delay starts when it steps down
		return true
	}
	h := s.held.Load()
	if h == nil || h.term != req.Term {
		h = &hold{req.Term, now}
		s.held.Store(h)
	}
	return now-h.from < s.timing.heartbeat
}

// preVoteDelay records when the delay for a term began, on a clock that excludes stalls.
type hold struct {
	term uint64
	from time.Duration
}

// reclaim campaigns again after this node lost its lease, provided that a majority now responds and
// has elected no other leader. It gives up once the election timeouts take over. It does nothing
// after a leadership transfer, whose target may be campaigning.
func (s *succession) comeBack(term uint64) {
	if s.transfers.offered.Load() == term {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.timing.heartbeat)
	defer cancel()
	for again := time.Millisecond; s.vacated(term) && ctx.Err() == nil; again = min(2*again, 16*time.Millisecond) {
		if !s.unopposed(ctx, term) {
			pause(ctx, again)
			continue
		}
		if s.trans.Stand(ctx, func() bool { return s.vacated(term) }) {
			s.log.Info("no majority answered for a moment, and nobody else was elected: standing for election again", "term", term)
		}
		return
	}
}

// canReclaim reports whether this node has stepped down in term, knows no new leader, and may
// campaign.
func (s *succession) vacated(term uint64) bool {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Follower || r.CurrentTerm() != term || s.disk.Short() || !s.able() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == ""
}

// unopposed reports whether a majority, counting this node, is still in term and so has elected no
// other leader. It waits for stalled nodes to respond.
func (s *succession) unopposed(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := s.otherVoters()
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
