// Package takeover replaces a leader that commits with some voters but fails others, because of a partial
// partition or a bad link. A voter that is being failed surveys the links between the voters, and asks a
// better connected one to take over. That affects only when elections happen, never their safety.
package takeover

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// maxSurveyPause is the longest pause between surveys that find nothing to improve.
	maxSurveyPause = 2 * time.Second
	// rateProbeInterval keeps large probes from taking much of a slow link.
	rateProbeInterval = 30 * time.Second
	// A voter leaves the leader of its own choice in place for minTenure, doubling up to maxTenure. If
	// that leader fails it too, the fault is probably the voter's own.
	minTenure, maxTenure = time.Second, 8 * time.Minute
)

// A Watcher notices that the leader fails this voter, and has it replaced.
type Watcher struct {
	State  *replica.State
	Tasks  *task.Group
	Log    *slog.Logger
	Trans  *transport.Transport
	Timing replica.Timing

	Peers *peer.Monitor
	// ForwardOverdue reports whether a forwarded write has waited for longer than the given time.
	ForwardOverdue func(time.Duration) bool
	// RequestTransfer asks a leader to transfer leadership to this node.
	RequestTransfer func(ctx context.Context, leader string) error
	// PutOnProbation makes this node avoid leadership, because it was a bad leader in the given term.
	PutOnProbation func(term uint64)

	intent  atomic.Pointer[intent] // nil unless this node is taking over
	started atomic.Int64           // when Run began, in Unix nanoseconds

	// Owned by Run.
	leaderAt  time.Time // when a leader was last known
	awaited   uint64    // an index that the leader had
	awaitedAt time.Time // and when that was seen
	chosen    string    // the last leader that this node asked for
	chosenAt  time.Time
	tenure    time.Duration

	rateProbedAt time.Time
}

// Run watches until the node stops. It sends nothing while the leader serves this node well.
func (w *Watcher) Run() {
	w.leaderAt = time.Now()
	w.started.Store(time.Now().UnixNano())
	var pause time.Duration
	for w.Tasks.Ctx.Err() == nil {
		switch {
		case !w.suffers() || w.seekTakeover(smallProbe) || w.mayProbeRate() && w.seekTakeover(largeProbe):
			pause = 0
			w.Tasks.Ticker.Await(w.Tasks.Ctx, task.IdleInterval)
		default:
			sleep.For(w.Tasks.Ctx, pause+task.IdleInterval/2+rand.N(task.IdleInterval/2)) // rivals must not retry in step
			pause = min(pause+task.IdleInterval/2, maxSurveyPause)
		}
	}
}

// suffers reports whether this voter lacks the leader that others have, or waits too long for polls, entries or forwarded writes.
func (w *Watcher) suffers() bool {
	r, limit := w.State.Raft.Load(), 2*w.Timing.Heartbeat
	now, known := w.State.LeaderTerm()
	if known || r == nil {
		w.leaderAt = time.Now()
	}
	if r == nil || now.Leader == w.State.ID || !slices.Contains(w.State.Voters(), w.State.ID) {
		return false
	}
	if !known {
		return time.Since(w.leaderAt) >= w.Timing.Heartbeat && !w.Peers.OthersLackLeader() // Raft has already waited as long
	}
	leader := w.Peers.Liveness.Status(now.Leader)
	if r.LastIndex() >= w.awaited || leader.Heard.Index < w.awaited {
		w.awaited, w.awaitedAt = leader.Heard.Index, time.Now().Add(-leader.Heard.Ago)
	}
	return leader.Missed || r.LastIndex() < w.awaited && time.Since(w.awaitedAt) > limit || w.ForwardOverdue(limit)
}

// mayProbeRate reports whether this node lacks entries, and has sent no large probes for rateProbeInterval.
func (w *Watcher) mayProbeRate() bool {
	if w.State.Raft.Load().LastIndex() >= w.awaited || time.Since(w.rateProbedAt) < rateProbeInterval {
		return false
	}
	w.rateProbedAt = time.Now()
	return true
}

// seekTakeover has the leader replaced if two surveys in a row find its link to this node bad, and the second
// finds a better leader. It reports whether a voter has agreed to take over.
func (w *Watcher) seekTakeover(probeSize int) bool {
	if !w.report().Healthy {
		return false
	}
	ids := w.State.Voters()
	if now, known := w.State.LeaderTerm(); known {
		ids = []string{w.State.ID, now.Leader}
	}
	leader, bad := w.survey(w.Tasks.Ctx, ids, probeSize).badLeader(w.State.ID)
	if !bad || leader.Leader == w.chosen && time.Since(w.chosenAt) < w.tenure {
		return false
	}
	s := w.survey(w.Tasks.Ctx, w.State.Voters(), probeSize)
	id := s.bestLeader(w.State.ID, leader.Leader)
	previous := leader.Leader
	if leader, bad = s.badLeader(w.State.ID); !bad || leader.Leader != previous || id == "" || !w.suffers() {
		return false
	}
	_, linked := s.reports[id].Probes[leader.Leader] // the leader's own report may not have reached this node
	if w.ask(id, Request{leader, linked}) != nil {
		return false
	}
	w.Log.Warn("the link to the leader is bad, so a better connected voter is taking over", "leader", leader.Leader, "to", id)
	if time.Since(w.chosenAt) > 2*maxTenure {
		w.tenure = 0
	} else if leader.Leader == w.chosen {
		w.tenure *= 2
	}
	w.chosen, w.chosenAt, w.tenure = id, time.Now(), min(max(w.tenure, minTenure), maxTenure)
	return true
}

// AskToReplace asks a voter to campaign if it still follows the given leader.
func (w *Watcher) AskToReplace(id string, leader replica.LeaderTerm) error {
	return w.ask(id, Request{From: leader})
}

func (w *Watcher) ask(id string, r Request) error {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, 4*w.budget())
	defer cancel()
	if id == w.State.ID {
		return w.HandleTakeOver(ctx, r)
	}
	_, err := TopicTakeOver.Call(ctx, rpc.ByIDFresh(w.Trans), id, r)
	return err
}
