package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/transport"
)

// leaderReport is a voter's answer to whether the leader is dead.
type leaderReport struct {
	Gone bool // the voter has its own evidence and has not heard from a leader since
	// Able indicates that the voter may campaign or already is. LastTerm and Last identify its last
	// log entry.
	Able           bool
	LastTerm, Last uint64
}

// elector starts an election without waiting for a timeout. When the leader's process exits, its
// host closes the connections and refuses new ones, which followers see immediately. See "Fast
// failover" in cluster/DESIGN.md for why this is safe and cannot disturb a healthy leader.
type elector struct {
	state  *core
	tasks  *taskGroup
	log    *slog.Logger
	trans  *transport.Transport
	timing timing

	disk       *diskHealth
	stalls     *clock.StallDetector
	candidacy  *candidacy
	transferer *transferer

	lost   chan struct{}                // signals that the last connection from the leader has closed
	sender atomic.Pointer[leaderTerm]   // last sender of entries, possibly this node; nil if none
	delay  atomic.Pointer[preVoteDelay] // nil unless a pre-vote was delayed since entries last arrived

	mu    sync.Mutex
	ended leaderTerm // guarded by mu; the latest leadership known to have ended
	since time.Time  // guarded by mu; when that became known
}

// init prepares the internal state. It must be called once, after the exported fields are set.
func (s *elector) init() {
	s.lost = make(chan struct{}, 1)
}

// disconnected is called when the last connection from a member closes.
func (s *elector) disconnected(id string) {
	if now, ok := s.state.leaderTerm(); !ok || now.Leader != id {
		return
	}
	select {
	case s.lost <- struct{}{}:
	default:
	}
}

// run attempts a fast failover each time the leader disconnects.
func (s *elector) run() {
	s.tasks.Go(func() { s.stalls.Watch(s.tasks.ctx, s.tasks.ticker, s.stallCheckInterval) })
	for {
		select {
		case <-s.lost:
		case <-s.tasks.ctx.Done():
			return
		}
		if now, ok := s.state.leaderTerm(); ok && now.Leader != s.state.id {
			s.failOver(now)
		}
	}
}

// stallCheckInterval returns how often to check for a process stall. A node without peers delays no
// elections, so it only needs to detect stalls as long as a disk hang.
func (s *elector) stallCheckInterval() time.Duration {
	if s.state.hasPeers() {
		return s.idleHeartbeat()
	}
	return idleInterval
}

// idleHeartbeat returns the heartbeat interval for an idle follower. A longer interval leaves less
// of the lease to absorb a stall, so it is shortened on a host that has stalled.
func (s *elector) idleHeartbeat() time.Duration {
	if s.stalls.Steady() {
		return 2 * s.timing.heartbeatInterval()
	}
	return s.timing.heartbeatInterval()
}

// failOver campaigns if the leader is dead and it is this node's turn. It gives up if the leader is
// alive or once the election timeouts take over.
func (s *elector) failOver(gone leaderTerm) {
	ctx, cancel := context.WithTimeout(s.tasks.ctx, 2*s.timing.heartbeat)
	defer cancel()
	// The other followers notice at nearly the same time, so poll quickly.
	for backoff := time.Millisecond; ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		sleep(ctx, backoff)
		if !s.confirmDead(ctx, gone) {
			if !s.orphaned(gone) && !s.vacant(gone) {
				return
			}
			continue // the leader may still be closing its sockets
		}
		if !s.eligible() {
			return
		}
		rank, agreed := s.pollVoters(ctx, gone)
		if !agreed || !s.due(rank) {
			continue
		}
		if s.trans.Stand(ctx, func() bool { return s.vacant(gone) && s.eligible() && s.state.raft.Load().State() == raft.Follower }) {
			s.log.Info("the leader's process is gone: standing for election at once", "leader", gone.Leader, "term", gone.Term)
		}
		return
	}
}

// confirmDead reports whether this node has evidence that the leader's process has exited and has
// not heard from a leader since. Evidence never goes stale, because a restarted process is not a
// leader.
func (s *elector) confirmDead(ctx context.Context, gone leaderTerm) bool {
	if s.vacant(gone) {
		return true
	}
	return s.orphaned(gone) && s.trans.Refuses(ctx, gone.Leader) && s.recordDead(gone)
}

// recordDead records a sign that the leader has exited. It reports false if the leader is still
// connected, in which case the sign is not evidence.
func (s *elector) recordDead(gone leaderTerm) bool {
	at := time.Now() // before the check, so that any later contact has a later timestamp
	if !s.orphaned(gone) {
		return false
	}
	s.markEnded(gone, at)
	return true
}

// markEnded records when a leadership was first known to have ended.
func (s *elector) markEnded(gone leaderTerm, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended != gone {
		s.ended, s.since = gone, at
	}
}

// lastEnded returns the values recorded by markEnded.
func (s *elector) lastEnded() (leaderTerm, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended, s.since
}

// due reports whether the candidate with this rank may campaign now.
func (s *elector) due(rank int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.since) >= time.Duration(rank)*s.timing.stagger
}

// orphaned reports whether gone is still the known leader but has no connection to this node. All
// of its requests have been handled by then, because EOF is read only after the last response.
func (s *elector) orphaned(gone leaderTerm) bool {
	now, ok := s.state.leaderTerm()
	return ok && now == gone && !s.trans.Linked(gone.Leader)
}

// vacant reports whether this node has evidence that the leader is dead and has neither heard from
// a leader nor voted since.
func (s *elector) vacant(gone leaderTerm) bool {
	ended, since := s.lastEnded()
	r := s.state.raft.Load()
	if ended != gone || r == nil || r.State() == raft.Leader || r.LastContact().After(since) {
		return false
	}
	now, known := s.state.leaderTerm()
	return !known || now == gone
}

// eligible reports whether this node may campaign.
func (s *elector) eligible() bool {
	return !s.candidacy.abstains() && !s.disk.hung() && s.state.identity().State != datadir.Left && slices.Contains(s.state.voters(), s.state.id)
}

// pollVoters asks the voters whether the leader is dead. agreed reports whether a majority has
// evidence; even a live leader could then commit nothing. rank is the number of voters that should
// campaign before this node.
func (s *elector) pollVoters(ctx context.Context, gone leaderTerm) (rank int, agreed bool) {
	ctx, cancel := context.WithTimeout(ctx, s.timing.stagger/2)
	defer cancel()
	type reply struct {
		id string
		t  leaderReport
	}
	voters := s.state.voters()
	replies := make(chan reply, len(voters))
	for _, id := range voters {
		go func() {
			r := reply{id: id}
			switch id {
			case s.state.id:
				r.t = s.report(ctx, gone)
			case gone.Leader: // a restarted leader knows nothing and may be too busy to respond
			default:
				if call(ctx, s.trans, id, request{kind: kindLeaderReport, body: gone, result: &r.t}) != nil {
					r.t = leaderReport{}
				}
			}
			replies <- r
		}()
	}
	reports := make(map[string]leaderReport, len(voters))
	for range voters {
		r := <-replies
		reports[r.id] = r.t
	}
	return rankOf(s.state.id, reports)
}

// report returns this node's evidence about a leader.
func (s *elector) report(ctx context.Context, gone leaderTerm) leaderReport {
	if !s.confirmDead(ctx, gone) {
		return leaderReport{}
	}
	t := leaderReport{Gone: true, Able: s.eligible()}
	t.LastTerm, t.Last = s.state.raft.Load().lastEntry()
	return t
}

// rankOf returns a node's position in the campaign order. The longest log goes first, because no
// voter can reject it.
func rankOf(me string, reports map[string]leaderReport) (rank int, agreed bool) {
	gone := 0
	for id, t := range reports {
		if !t.Gone {
			continue
		}
		gone++
		mine := reports[me]
		longer := cmp.Or(cmp.Compare(t.LastTerm, mine.LastTerm), cmp.Compare(t.Last, mine.Last), cmp.Compare(me, id))
		if t.Able && longer > 0 {
			rank++
		}
	}
	return rank, gone > len(reports)/2
}

// announceRestart tells the members at addrs that this is a new process. A killed leader may rebind
// its port before any follower sees a refused connection, so the announcement serves as equivalent
// evidence.
//
// wait blocks until they respond or a short timeout expires. It must return before the clone guard
// claims this node's identity, after which the new connections look like the old leader's.
func (s *elector) announceRestart(addrs []string) (wait func()) {
	ctx, cancel := context.WithCancel(s.tasks.ctx)
	late := time.AfterFunc(s.timing.heartbeat, cancel) // election timeouts take over after this
	var wg sync.WaitGroup
	for _, addr := range addrs {
		wg.Go(func() { _, _, _ = s.trans.CallAddr(ctx, addr, kindRestart, nil) }) // older binaries reject this RPC
	}
	return func() {
		wg.Wait()
		late.Stop()
		cancel()
	}
}

// handleRestart handles a restart announcement. If the sender is a clone of a live leader, the
// leader's connections stay open and nothing happens.
func (s *elector) handleRestart(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	gone, ok := s.state.leaderTerm()
	if !ok || gone.Leader != from.ID || from.Cluster != s.state.identity().Cluster {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timing.stagger)
	defer cancel()
	for ctx.Err() == nil { // EOF on the old connections may not have been read yet
		if s.vacant(gone) || s.recordDead(gone) {
			s.disconnected(from.ID)
			break
		}
		sleep(ctx, time.Millisecond)
	}
	return nil, nil
}
