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

// When the leader's process ends, its machine shows it at once: the connections close,
// and new ones are refused. Then followers need not wait for a timer. DESIGN.md says why
// this is safe, and why it does not disturb a healthy leader.

// testimony is a voter's answer when another asks it whether a leader is gone.
type testimony struct {
	Gone bool // it has evidence of its own, and has not heard from a leader since
	// Able: it may stand for election, or is already standing. LastTerm and Last are
	// those of the last entry in its log.
	Able           bool
	LastTerm, Last uint64
}

// succession finds a successor for a leader whose process is gone.
type succession struct {
	*core
	disk      *diskState
	pulse     *clock.StallDetector
	suffrage  *suffrage
	transfers *transfers

	lost   chan struct{}         // signals that the last connection from the leader has closed
	sender atomic.Pointer[reign] // who last sent entries, be it this node; nil if nobody did
	held   atomic.Pointer[hold]  // nil if no pre-vote was held back since the last entries came

	mu    sync.Mutex
	ended reign     // guarded by mu; the last reign that this node knows to be over
	since time.Time // guarded by mu; since when it knows
}

func newSuccession(s *succession) *succession {
	s.lost = make(chan struct{}, 1)
	return s
}

// notice is called for each member whose last connection has closed.
func (s *succession) notice(id string) {
	if now, ok := s.reign(); !ok || now.Leader != id {
		return
	}
	select {
	case s.lost <- struct{}{}:
	default:
	}
}

// watch looks for a successor each time a leader is gone.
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

// pulsePause is the time between two looks for a standstill. A node without company holds no
// election back, so only standstills as long as a disk's hang matter to it.
func (s *succession) pulsePause() time.Duration {
	if s.hasCompany() {
		return s.restBeat()
	}
	return calmPause
}

// restBeat is the time between two requests to a follower at rest. What it takes of the lease is
// not left for a standstill, so it is short on a host that has stood still.
func (s *succession) restBeat() time.Duration {
	if s.pulse.Steady() {
		return 2 * s.timing.beat()
	}
	return s.timing.beat()
}

// succeed makes this node or another follower lead after a leader that is gone. It gives
// up if the leader is not gone, and when the election timers take over.
func (s *succession) succeed(gone reign) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.timing.heartbeat)
	defer cancel()
	// The others notice within a moment of each other.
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

// sees reports whether this node has evidence that a leader's process is gone, and has
// not heard from a leader since. The evidence stays valid: a restarted process does not
// lead.
func (s *succession) sees(ctx context.Context, gone reign) bool {
	if s.vacant(gone) {
		return true
	}
	return s.orphaned(gone) && s.trans.Refuses(ctx, gone.Leader) && s.witness(gone)
}

// witness notes a sign that a leader's process is gone. It reports whether that is evidence: it
// is not while the leader has a connection to this node.
func (s *succession) witness(gone reign) bool {
	at := time.Now() // before the next check, so that anything heard after it is later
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

// due reports whether the voter at this place may stand now.
func (s *succession) due(place int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.since) >= time.Duration(place)*s.timing.turn
}

// orphaned reports whether a leader is still the one that this node knows, but has no
// open connection to it any more. By then everything it sent has been handled: the end of
// a connection is read only after its last request was answered.
func (s *succession) orphaned(gone reign) bool {
	now, ok := s.reign()
	return ok && now == gone && !s.trans.Linked(gone.Leader)
}

// vacant reports whether this node has evidence that a reign is over, and has neither
// heard from a leader nor voted since.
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

// able reports whether this node may stand for election. It may already be standing.
func (s *succession) able() bool {
	return !s.suffrage.abstains() && !s.disk.hangs() && s.identity().State != datadir.Left && slices.Contains(s.voters(), s.cfg.NodeID)
}

// canvass asks the other voters whether a leader is gone. agreed says that a majority,
// including this node, has evidence of it: even if the leader were alive, it could not
// reach a majority. place is how many voters should stand before this node.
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
			case gone.Leader: // a new process of it knows nothing, and may be too busy to say so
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

// testify returns this node's testimony, for itself or for another node that asks.
func (s *succession) testify(ctx context.Context, gone reign) testimony {
	if !s.sees(ctx, gone) {
		return testimony{}
	}
	t := testimony{Gone: true, Able: s.able()}
	t.LastTerm, t.Last = s.raft.Load().lastEntry()
	return t
}

// placeOf returns a node's place in the order in which voters stand. The one with the
// longest log is first, because nobody can refuse it.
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

// When a machine stands still for a moment, so do all its timers, and often those of all
// members at once. When it continues, they all fire: the leader finds that nobody has
// answered, and the followers find no leader, before they read what has arrived. But nobody
// is missing, so the same node should lead again at once (DESIGN.md).

// heard records who sends entries, and in which term.
func (s *succession) heard(req *raft.AppendEntriesRequest) {
	if s.held.Load() != nil {
		s.held.Store(nil)
	}
	if now := s.sender.Load(); now == nil || now.Term != req.Term || now.Leader != string(req.ID) {
		s.sender.Store(&reign{string(req.ID), req.Term})
	}
}

// leads records that this node sends the entries of a term.
func (s *succession) leads(term uint64) { s.sender.Store(&reign{s.cfg.NodeID, term}) }

// holdsBack reports whether this node should not grant a pre-vote yet, nor ask for one: it
// stood still a moment ago, and what it missed may be on its way. The node that led the
// candidate's term need not wait. Others wait for one heartbeat timeout in total: a starved
// host stands still again and again, and may still have lost its leader.
func (s *succession) holdsBack(req *raft.RequestPreVoteRequest) bool {
	now, since := s.pulse.Look()
	last := s.sender.Load()
	if since >= s.timing.heartbeat || last == nil || *last == (reign{string(req.ID), req.Term - 1}) {
		return false
	}
	if r := s.raft.Load(); r != nil && r.State() == raft.Leader { // its wait begins when it has stepped down
		return true
	}
	h := s.held.Load()
	if h == nil || h.term != req.Term {
		h = &hold{req.Term, now}
		s.held.Store(h)
	}
	return now-h.from < s.timing.heartbeat
}

// hold says since when pre-votes for a term are held back, in pulse's time, which leaves out
// standstills.
type hold struct {
	term uint64
	from time.Duration
}

// comeBack makes a leader that stepped down for lack of answers lead again, if the others
// answer now and have elected nobody. It gives up when the election timers take over. If it
// offered its leadership to another node, that one may be asking for votes.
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

// vacated reports whether this node led the current term, no longer leads, and could again.
func (s *succession) vacated(term uint64) bool {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Follower || r.CurrentTerm() != term || s.disk.Short() || !s.able() {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == ""
}

// unopposed reports whether a majority, including this node, is still in that term, and so
// has elected nobody since. It waits for the answers of nodes that stand still.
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
