// Package failover replaces a leader sooner than Raft's timeouts would: when its process exits. It also keeps a
// briefly stalled leader in place, gives slow elections the time that they need, and monitors the disk and the
// clock. It affects only when elections happen, never their safety.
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

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// LeaderReport is a voter's response when it is asked whether the leader is dead.
type LeaderReport struct {
	Gone bool // the voter has its own evidence that the leader is dead, and has not heard from a leader since
	// Able indicates that the voter is eligible to campaign or is already campaigning. LastTerm and
	// Last are the term and index of its last log entry.
	Able           bool
	LastTerm, Last uint64
	// Electing indicates that the voter takes part in an election that is still in progress.
	Electing bool `json:",omitempty"`
}

// Elector starts an election without waiting for a timeout. When the leader's process exits, its
// host closes the connections and refuses new ones, which followers see immediately. See "Fast
// failover" in DESIGN.md for why this is safe and cannot disturb a healthy leader.
type Elector struct {
	State  *replica.State
	Tasks  *task.Group
	Log    *slog.Logger
	Trans  *transport.Transport
	Timing replica.Timing // the shortest timeouts; see measured

	Disk       *replica.DiskHealth
	Stalls     *clock.StallDetector
	Candidacy  *replica.Candidacy
	Ballot     *Ballot
	Transferer Transferer
	// PutOnProbation makes this node avoid leadership, because it was a bad leader in the given term.
	PutOnProbation func(term uint64)

	leaderLost chan struct{}                      // signals that the last connection from the leader has closed
	Sender     atomic.Pointer[replica.LeaderTerm] // leader and term of the last AppendEntries request, possibly this node; nil if none
	delay      atomic.Pointer[preVoteDelay]       // nil unless a pre-vote was delayed since entries last arrived
	attempts   atomic.Int32                       // calls of FailOver in flight
	// nominatedIn is the term in which this node was asked to campaign, until the winner is known. Otherwise it is 0.
	nominatedIn atomic.Uint64

	mu         sync.Mutex
	deadLeader replica.LeaderTerm // guarded by mu; the most recent leader known to be dead, and its term
	deadSince  time.Time          // guarded by mu; when this node learned that the leader was dead

	lostQuorumAt time.Time // guarded by mu; see lostQuorumAgain
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (e *Elector) Init() {
	e.leaderLost = make(chan struct{}, 1)
}

// Disconnected is called when the last connection from a member closes.
func (e *Elector) Disconnected(id string) {
	if now, ok := e.State.LeaderTerm(); !ok || now.Leader != id {
		return
	}
	select {
	case e.leaderLost <- struct{}{}:
	default:
	}
}

// Run attempts a fast failover each time the leader disconnects.
func (e *Elector) Run() {
	e.Tasks.Go(e.Ballot.Run)
	e.Tasks.Go(e.Ballot.Timeouts.Run)
	e.Tasks.Go(func() { e.Stalls.Watch(e.Tasks.Ctx, e.Tasks.Ticker, e.stallCheckInterval) })
	for {
		select {
		case <-e.leaderLost:
		case <-e.Tasks.Ctx.Done():
			return
		}
		if now, ok := e.State.LeaderTerm(); ok && now.Leader != e.State.ID {
			e.FailOver(now)
		}
	}
}

// measured returns the timeouts for the measured network.
func (e *Elector) measured() replica.Timing { return e.Ballot.Timeouts.Current() }

// stallCheckInterval returns how often to check whether this process has stalled. A node without
// peers has no elections to delay, so it only needs to notice stalls long enough to be mistaken for
// a disk hang.
func (e *Elector) stallCheckInterval() time.Duration {
	if e.State.HasPeers() {
		return e.IdleHeartbeat()
	}
	return task.IdleInterval
}

// IdleHeartbeat returns the interval between heartbeats to an idle follower. The longer the
// interval, the shorter the stall that can expire the leader lease, so a host that has stalled
// before uses a shorter interval.
func (e *Elector) IdleHeartbeat() time.Duration {
	if e.Stalls.Steady() {
		return 2 * e.Timing.HeartbeatInterval()
	}
	return e.Timing.HeartbeatInterval()
}

// FailOver starts an election if the leader is dead and it is this node's turn to campaign. It
// gives up if the leader is alive, or once Raft's regular election timeout would have fired.
func (e *Elector) FailOver(gone replica.LeaderTerm) {
	e.attempts.Add(1)
	defer e.attempts.Add(-1)
	ctx, cancel := context.WithCancel(e.Tasks.Ctx)
	defer cancel()
	began := time.Now()
	expiry := time.AfterFunc(2*e.measured().Heartbeat, cancel)
	defer expiry.Stop()
	// The other followers notice at nearly the same time, so poll quickly.
	for backoff := time.Millisecond; ctx.Err() == nil; backoff = min(2*backoff, 16*time.Millisecond) {
		sleep.For(ctx, backoff)
		if !e.ConfirmDead(ctx, gone) {
			if !e.leaderDisconnected(gone) && !e.LeaderKnownDead(gone) {
				return
			}
			continue // the leader may still be closing its sockets
		}
		if !e.Eligible() {
			return
		}
		expiry.Reset(2*e.measured().Heartbeat - time.Since(began)) // the leader's exit may have raised the timeouts
		rank, agreed := e.PollVoters(ctx, gone)
		if !agreed || !e.mayCampaignNow(rank) {
			continue
		}
		if e.Trans.Campaign(ctx, func() bool {
			return e.LeaderKnownDead(gone) && e.Eligible() && e.State.Raft.Load().State() == raft.Follower
		}) {
			e.Log.Info("leader process has exited; starting an election immediately", "leader", gone.Leader, "term", gone.Term)
		}
		return
	}
}

// FailingOver reports whether a fast failover is in progress.
func (e *Elector) FailingOver() bool { return e.attempts.Load() > 0 }

// ConfirmDead reports whether this node has evidence that the leader's process has exited and has
// not heard from a leader since. Evidence never goes stale, because a restarted process is not a
// leader.
func (e *Elector) ConfirmDead(ctx context.Context, gone replica.LeaderTerm) bool {
	if e.LeaderKnownDead(gone) {
		return true
	}
	return e.leaderDisconnected(gone) && e.Trans.Refuses(ctx, gone.Leader) && e.recordDead(gone)
}

// recordDead records that the leader appears to have exited. If the leader is still connected, it
// records nothing and returns false.
func (e *Elector) recordDead(gone replica.LeaderTerm) bool {
	at := time.Now() // before the check, so that any later contact has a later timestamp
	if !e.leaderDisconnected(gone) {
		return false
	}
	e.Ballot.Peers.MarkDown(gone.Leader)
	e.Ballot.Timeouts.update()
	e.MarkEnded(gone, at)
	return true
}

// MarkEnded records that the given leader is dead, and the time at which this was first known.
func (e *Elector) MarkEnded(gone replica.LeaderTerm, at time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.deadLeader != gone {
		e.deadLeader, e.deadSince = gone, at
	}
}

// LastEnded returns the values recorded by MarkEnded.
func (e *Elector) LastEnded() (replica.LeaderTerm, time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.deadLeader, e.deadSince
}

// mayCampaignNow reports whether the candidate with this rank may campaign now.
func (e *Elector) mayCampaignNow(rank int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.deadSince) >= time.Duration(rank)*e.measured().Stagger
}

// leaderDisconnected reports whether the given leader is still the known leader but has no connection to this
// node. In that case all of its requests have been handled, because EOF is read only after the last
// response.
func (e *Elector) leaderDisconnected(gone replica.LeaderTerm) bool {
	now, ok := e.State.LeaderTerm()
	return ok && now == gone && !e.Trans.HasInbound(gone.Leader)
}

// LeaderKnownDead reports whether this node has evidence that the leader is dead and has neither heard from
// a leader nor voted since.
func (e *Elector) LeaderKnownDead(gone replica.LeaderTerm) bool {
	ended, since := e.LastEnded()
	r := e.State.Raft.Load()
	if ended != gone || r == nil || r.State() == raft.Leader || r.LastContact().After(since) {
		return false
	}
	now, known := e.State.LeaderTerm()
	return !known || now == gone
}

// Eligible reports whether this node may campaign.
func (e *Elector) Eligible() bool {
	return !e.Candidacy.Abstains() && !e.Disk.Hung() && e.State.Identity().State != datadir.Left && slices.Contains(e.State.Voters(), e.State.ID)
}

// PollVoters asks the voters whether the leader is dead. It returns the number of voters that
// should campaign before this node, and whether a majority agrees that the leader is dead. If a
// majority does, the leader could commit nothing even if it were alive.
func (e *Elector) PollVoters(ctx context.Context, gone replica.LeaderTerm) (rank int, agreed bool) {
	ctx, cancel := context.WithTimeout(ctx, e.measured().Stagger/2)
	defer cancel()
	type reply struct {
		id string
		t  LeaderReport
	}
	voters := e.State.Voters()
	replies := make(chan reply, len(voters))
	for _, id := range voters {
		go func() {
			r := reply{id: id}
			switch id {
			case e.State.ID:
				r.t = e.Report(ctx, gone)
			case gone.Leader: // a restarted leader knows nothing and may be too busy to respond
			default:
				if report, err := TopicLeaderReport.Call(ctx, rpc.ByID(e.Trans), id, gone); err == nil {
					r.t = report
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
	return rankOf(e.State.ID, reports)
}

// TopicLeaderReport calls Report on another voter.
var TopicLeaderReport = rpc.NewTopic[replica.LeaderTerm, LeaderReport](rpc.KindLeaderReport)

// Report returns this node's view of whether the given leader is dead.
func (e *Elector) Report(ctx context.Context, gone replica.LeaderTerm) LeaderReport {
	if !e.ConfirmDead(ctx, gone) {
		return LeaderReport{}
	}
	t := LeaderReport{Gone: true, Able: e.Eligible(), Electing: e.Ballot.InProgress()}
	t.LastTerm, t.Last = e.State.Raft.Load().LastEntry()
	return t
}

// rankOf returns a node's position in the campaign order, and whether a majority considers the
// leader dead. The node with the most up-to-date log goes first, because no voter can reject it.
// No node's turn comes while an election is in progress, however long that takes.
func rankOf(me string, reports map[string]LeaderReport) (rank int, agreed bool) {
	gone := 0
	for id, t := range reports {
		if t.Electing {
			return 0, false
		}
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

// TopicRestart announces that the sender has restarted.
var TopicRestart = rpc.NewPlainTopic[api.Empty, api.Empty](rpc.KindRestart)

// AnnounceRestart tells the members at addrs that this node has restarted. A killed leader may
// rebind its port before any follower sees a refused connection, so the announcement is another way
// for followers to learn that the old process is dead.
//
// The returned function blocks until the members respond or a short timeout expires. It must return
// before the clone guard claims this node's identity; after that, peers cannot tell the new
// connections from the old leader's.
func (e *Elector) AnnounceRestart(addrs []string) (wait func()) {
	ctx, cancel := context.WithCancel(e.Tasks.Ctx)
	late := time.AfterFunc(e.Timing.Heartbeat, cancel) // election timeouts take over after this
	var wg sync.WaitGroup
	for _, addr := range addrs {
		wg.Go(func() { _, _ = TopicRestart.Call(ctx, rpc.ByAddr(e.Trans), addr, api.Empty{}) }) // older binaries reject this RPC
	}
	return func() {
		wg.Wait()
		late.Stop()
		cancel()
	}
}

// HandleRestart handles a restart announcement. If the sender is a clone of a live leader, the
// leader's connections stay open and nothing happens.
func (e *Elector) HandleRestart(ctx context.Context, from transport.Peer, _ api.Empty) (api.Empty, error) {
	gone, ok := e.State.LeaderTerm()
	if !ok || gone.Leader != from.ID || from.Cluster != e.State.Identity().Cluster {
		return api.Empty{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timing.Stagger)
	defer cancel()
	for ctx.Err() == nil { // EOF on the old connections may not have been read yet
		if e.LeaderKnownDead(gone) || e.recordDead(gone) {
			e.Disconnected(from.ID)
			break
		}
		sleep.For(ctx, time.Millisecond)
	}
	return api.Empty{}, nil
}
