// Package failover replaces a leader sooner than Raft's timeouts would: when its process exits, its
// disk fills or hangs, or its clock is wrong. It also keeps a briefly stalled leader in place. It
// affects only when elections happen, never their safety.
package failover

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
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
)

// LeaderReport is a voter's answer to whether the leader is dead.
type LeaderReport struct {
	Gone bool // the voter has its own evidence and has not heard from a leader since
	// Able indicates that the voter may campaign or already is. LastTerm and Last identify its last
	// log entry.
	Able           bool
	LastTerm, Last uint64
}

// Elector starts an election without waiting for a timeout. When the leader's process exits, its
// host closes the connections and refuses new ones, which followers see immediately. See "Fast
// failover" in cluster/DESIGN.md for why this is safe and cannot disturb a healthy leader.
type Elector struct {
	State  *replica.State
	Tasks  *task.Group
	Log    *slog.Logger
	Trans  *transport.Transport
	Timing replica.Timing

	Disk       *replica.DiskHealth
	Stalls     *clock.StallDetector
	Candidacy  *replica.Candidacy
	Transferer Transferer

	lost   chan struct{}                      // signals that the last connection from the leader has closed
	Sender atomic.Pointer[replica.LeaderTerm] // last sender of entries, possibly this node; nil if none
	delay  atomic.Pointer[preVoteDelay]       // nil unless a pre-vote was delayed since entries last arrived

	Mu    sync.Mutex
	Ended replica.LeaderTerm // guarded by mu; the latest leadership known to have ended
	Since time.Time          // guarded by mu; when that became known
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (s *Elector) Init() {
	s.lost = make(chan struct{}, 1)
}

// Disconnected is called when the last connection from a member closes.
func (s *Elector) Disconnected(id string) {
	if now, ok := s.State.LeaderTerm(); !ok || now.Leader != id {
		return
	}
	select {
	case s.lost <- struct{}{}:
	default:
	}
}

// Run attempts a fast failover each time the leader disconnects.
func (s *Elector) Run() {
	s.Tasks.Go(func() { s.Stalls.Watch(s.Tasks.Ctx, s.Tasks.Ticker, s.stallCheckInterval) })
	for {
		select {
		case <-s.lost:
		case <-s.Tasks.Ctx.Done():
			return
		}
		if now, ok := s.State.LeaderTerm(); ok && now.Leader != s.State.ID {
			s.FailOver(now)
		}
	}
}

// stallCheckInterval returns how often to check for a process stall. A node without peers delays no
// elections, so it only needs to detect stalls as long as a disk hang.
func (s *Elector) stallCheckInterval() time.Duration {
	if s.State.HasPeers() {
		return s.IdleHeartbeat()
	}
	return task.IdleInterval
}

// IdleHeartbeat returns the heartbeat interval for an idle follower. A longer interval leaves less
// of the lease to absorb a stall, so it is shortened on a host that has stalled.
func (s *Elector) IdleHeartbeat() time.Duration {
	if s.Stalls.Steady() {
		return 2 * s.Timing.HeartbeatInterval()
	}
	return s.Timing.HeartbeatInterval()
}

// FailOver campaigns if the leader is dead and it is this node's turn. It gives up if the leader is
// alive or once the election timeouts take over.
func (s *Elector) FailOver(gone replica.LeaderTerm) {
	ctx, cancel := context.WithTimeout(s.Tasks.Ctx, 2*s.Timing.Heartbeat)
	defer cancel()
	// The other followers notice at nearly the same time, so poll quickly.
	for backoff := time.Millisecond; ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		task.Sleep(ctx, backoff)
		if !s.ConfirmDead(ctx, gone) {
			if !s.orphaned(gone) && !s.Vacant(gone) {
				return
			}
			continue // the leader may still be closing its sockets
		}
		if !s.eligible() {
			return
		}
		rank, agreed := s.PollVoters(ctx, gone)
		if !agreed || !s.due(rank) {
			continue
		}
		if s.Trans.Stand(ctx, func() bool { return s.Vacant(gone) && s.eligible() && s.State.Raft.Load().State() == raft.Follower }) {
			s.Log.Info("the leader's process is gone: standing for election at once", "leader", gone.Leader, "term", gone.Term)
		}
		return
	}
}

// ConfirmDead reports whether this node has evidence that the leader's process has exited and has
// not heard from a leader since. Evidence never goes stale, because a restarted process is not a
// leader.
func (s *Elector) ConfirmDead(ctx context.Context, gone replica.LeaderTerm) bool {
	if s.Vacant(gone) {
		return true
	}
	return s.orphaned(gone) && s.Trans.Refuses(ctx, gone.Leader) && s.recordDead(gone)
}

// recordDead records a sign that the leader has exited. It reports false if the leader is still
// connected, in which case the sign is not evidence.
func (s *Elector) recordDead(gone replica.LeaderTerm) bool {
	at := time.Now() // before the check, so that any later contact has a later timestamp
	if !s.orphaned(gone) {
		return false
	}
	s.MarkEnded(gone, at)
	return true
}

// MarkEnded records when a leadership was first known to have ended.
func (s *Elector) MarkEnded(gone replica.LeaderTerm, at time.Time) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Ended != gone {
		s.Ended, s.Since = gone, at
	}
}

// LastEnded returns the values recorded by MarkEnded.
func (s *Elector) LastEnded() (replica.LeaderTerm, time.Time) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Ended, s.Since
}

// due reports whether the candidate with this rank may campaign now.
func (s *Elector) due(rank int) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return time.Since(s.Since) >= time.Duration(rank)*s.Timing.Stagger
}

// orphaned reports whether gone is still the known leader but has no connection to this node. All
// of its requests have been handled by then, because EOF is read only after the last response.
func (s *Elector) orphaned(gone replica.LeaderTerm) bool {
	now, ok := s.State.LeaderTerm()
	return ok && now == gone && !s.Trans.Linked(gone.Leader)
}

// Vacant reports whether this node has evidence that the leader is dead and has neither heard from
// a leader nor voted since.
func (s *Elector) Vacant(gone replica.LeaderTerm) bool {
	ended, since := s.LastEnded()
	r := s.State.Raft.Load()
	if ended != gone || r == nil || r.State() == raft.Leader || r.LastContact().After(since) {
		return false
	}
	now, known := s.State.LeaderTerm()
	return !known || now == gone
}

// eligible reports whether this node may campaign.
func (s *Elector) eligible() bool {
	return !s.Candidacy.Abstains() && !s.Disk.Hung() && s.State.Identity().State != datadir.Left && slices.Contains(s.State.Voters(), s.State.ID)
}

// PollVoters asks the voters whether the leader is dead. agreed reports whether a majority has
// evidence; even a live leader could then commit nothing. rank is the number of voters that should
// campaign before this node.
func (s *Elector) PollVoters(ctx context.Context, gone replica.LeaderTerm) (rank int, agreed bool) {
	ctx, cancel := context.WithTimeout(ctx, s.Timing.Stagger/2)
	defer cancel()
	type reply struct {
		id string
		t  LeaderReport
	}
	voters := s.State.Voters()
	replies := make(chan reply, len(voters))
	for _, id := range voters {
		go func() {
			r := reply{id: id}
			switch id {
			case s.State.ID:
				r.t = s.Report(ctx, gone)
			case gone.Leader: // a restarted leader knows nothing and may be too busy to respond
			default:
				if rpc.Call(ctx, s.Trans, id, rpc.Request{Kind: rpc.KindLeaderReport, Body: gone, Result: &r.t}) != nil {
					r.t = LeaderReport{}
				}
			}
			replies <- r
		}()
	}
	reports := make(map[string]LeaderReport, len(voters))
	for range voters {
		r := <-replies
		reports[r.id] = r.t
	}
	return rankOf(s.State.ID, reports)
}

// Report returns this node's evidence about a leader.
func (s *Elector) Report(ctx context.Context, gone replica.LeaderTerm) LeaderReport {
	if !s.ConfirmDead(ctx, gone) {
		return LeaderReport{}
	}
	t := LeaderReport{Gone: true, Able: s.eligible()}
	t.LastTerm, t.Last = s.State.Raft.Load().LastEntry()
	return t
}

// rankOf returns a node's position in the campaign order. The longest log goes first, because no
// voter can reject it.
func rankOf(me string, reports map[string]LeaderReport) (rank int, agreed bool) {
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

// AnnounceRestart tells the members at addrs that this is a new process. A killed leader may rebind
// its port before any follower sees a refused connection, so the announcement serves as equivalent
// evidence.
//
// wait blocks until they respond or a short timeout expires. It must return before the clone guard
// claims this node's identity, after which the new connections look like the old leader's.
func (s *Elector) AnnounceRestart(addrs []string) (wait func()) {
	ctx, cancel := context.WithCancel(s.Tasks.Ctx)
	late := time.AfterFunc(s.Timing.Heartbeat, cancel) // election timeouts take over after this
	var wg sync.WaitGroup
	for _, addr := range addrs {
		wg.Go(func() { _, _, _ = s.Trans.CallAddr(ctx, addr, rpc.KindRestart, nil) }) // older binaries reject this RPC
	}
	return func() {
		wg.Wait()
		late.Stop()
		cancel()
	}
}

// HandleRestart handles a restart announcement. If the sender is a clone of a live leader, the
// leader's connections stay open and nothing happens.
func (s *Elector) HandleRestart(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	gone, ok := s.State.LeaderTerm()
	if !ok || gone.Leader != from.ID || from.Cluster != s.State.Identity().Cluster {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timing.Stagger)
	defer cancel()
	for ctx.Err() == nil { // EOF on the old connections may not have been read yet
		if s.Vacant(gone) || s.recordDead(gone) {
			s.Disconnected(from.ID)
			break
		}
		task.Sleep(ctx, time.Millisecond)
	}
	return nil, nil
}
