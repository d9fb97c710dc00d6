// Package takeover replaces a leader when another voter would serve the clients better. A voter that notices a
// symptom surveys the voters, lets package ranking judge them, and moves leadership. That affects only when
// elections happen, never their safety. See DESIGN.md.
package takeover

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// maxSurveyPause is the longest pause between surveys that find nothing to improve.
	maxSurveyPause = 2 * time.Second
	// linkRecovery is how long replication may take to resume on a link that was bad.
	linkRecovery = maxSurveyPause + 4*time.Second
	// rateProbeInterval keeps large probes from taking much of a slow link.
	rateProbeInterval = 30 * time.Second
)

// Transferer transfers leadership. It is implemented by leadership.Transferer.
type Transferer interface {
	Request(ctx context.Context, leader string) error
	TransferTo(ctx context.Context, id string) error
}

// A Watcher notices that the leader, which may be this node, serves its clients badly, and has it replaced.
type Watcher struct {
	*Surveyor
	Tasks *task.Group
	Log   *slog.Logger

	Transferer Transferer
	// ForwardOverdue reports whether a forwarded write has waited for longer than the given time.
	ForwardOverdue func(time.Duration) bool
	// FailingOver reports whether the leader seems to have exited, and a fast failover is in progress.
	FailingOver func() bool
	// PutOnProbation makes this node avoid leadership, because it was a bad leader in the given term.
	PutOnProbation func(term uint64)

	intent       atomic.Pointer[intent] // nil unless this node is taking over
	transferring atomic.Bool            // a transfer that Run has started is in flight

	// Owned by Run.
	damper       ranking.Damper
	leaderAt     time.Time // when a leader was last known
	awaited      uint64    // a log index that the leader has reported, and that this node should reach
	awaitedAt    time.Time // when the leader reported awaited
	rateProbedAt time.Time
	suspect      string    // the leader found by the last survey; its distance sets the next survey's timeout
	badLinkAt    time.Time // when a probe of the leader last failed
}

// Run watches until the node stops. It sends nothing while there is no symptom.
func (w *Watcher) Run() {
	w.leaderAt = time.Now()
	w.started.Store(time.Now().UnixNano())
	var previous ranking.Reason
	var pause time.Duration
	for next := time.Now(); w.Tasks.Ctx.Err() == nil; {
		changed, due := w.State.Changed.C(), (<-chan time.Time)(nil)
		symptom := w.symptom()
		if symptom != previous {
			previous, pause, next = symptom, 0, time.Now()
		}
		if symptom == ranking.None {
			w.damper.Allow(w.State.ID, "", ranking.Verdict{}, time.Now())
		} else {
			if !time.Now().Before(next) {
				if w.review(symptom) {
					pause = 0
				}
				// Add jitter, so that rival candidates do not retry at the same time.
				next = time.Now().Add(pause + task.IdleInterval/2 + rand.N(task.IdleInterval/2))
				pause = min(pause+task.IdleInterval/2, maxSurveyPause)
			}
			due = time.After(time.Until(next))
		}
		select {
		case <-w.Tasks.Ticker.Next(task.IdleInterval):
		case <-changed:
		case <-due:
		case <-w.Tasks.Ctx.Done():
		}
	}
}

// symptom returns the most important reason to suspect the leader. It uses only what this node already knows.
func (w *Watcher) symptom() ranking.Reason {
	now, known := w.State.LeaderTerm()
	if known || w.State.Raft.Load() == nil {
		w.leaderAt = time.Now()
	}
	switch voters := w.State.Voters(); {
	case len(voters) < 2 || !slices.Contains(voters, w.State.ID):
		return ranking.None
	case w.FailingOver(): // a second candidate would spoil that election
		return ranking.None
	case now.Leader == w.State.ID:
		return w.ownSymptom()
	case known && w.Peers.LeaderWaiting(now.Leader) >= replica.HangTimeout:
		return ranking.Stalled
	case known && w.suffers(now.Leader):
		return ranking.FailsVoters
	case !known && time.Since(w.leaderAt) >= w.Timing.Heartbeat && !w.Peers.OthersLackLeader():
		// Raft itself waited for a heartbeat timeout before it forgot the leader, so this is not a brief fault.
		return ranking.FailsVoters
	}
	return ranking.None
}

func (w *Watcher) ownSymptom() ranking.Reason {
	switch p := w.Peers; {
	case p.Divergence.IsDiverged():
		return ranking.Diverged
	case p.Disk.Hung() || p.Pace().IOHangs() || p.Commits.Stalled.Load() || w.State.Applied.Overtaken.Load():
		return ranking.Stalled
	case p.Disk.Low():
		return ranking.DiskFull
	case w.WrongClock(w.State.ID):
		return ranking.WrongClock
	case p.Pace().MinDelay >= ranking.SlowDelay:
		return ranking.Slow
	case p.Liveness.Outranks(int(p.Priority.Load())):
		return ranking.Outranked
	}
	return ranking.None
}

// suffers reports whether leader id serves this follower badly: it has missed a poll, or its entries or the outcomes of
// forwarded writes are overdue.
func (w *Watcher) suffers(id string) bool {
	r, leader := w.State.Raft.Load(), w.Peers.Liveness.Status(id)
	if r.LastIndex() >= w.awaited || leader.Heard.Index < w.awaited {
		w.awaited, w.awaitedAt = leader.Heard.Index, time.Now().Add(-leader.Heard.Ago)
	}
	limit := max(2*w.Timing.Heartbeat, 3*w.Peers.Liveness.Distance(id)) // a forwarded write takes two round trips
	return leader.Missed || r.LastIndex() < w.awaited && time.Since(w.awaitedAt) > limit || w.ForwardOverdue(limit)
}

// review judges the leader, and replaces it if the damper allows. It reports whether it did.
func (w *Watcher) review(symptom ranking.Reason) bool {
	var view ranking.View
	leader, _ := w.State.LeaderTerm()
	if leader.Leader == w.State.ID {
		view = w.examineSelf(symptom)
	} else if view, leader = w.examineLeader(smallProbe); view.Judge().Reason == ranking.None && w.mayProbeRate() {
		view, leader = w.examineLeader(largeProbe)
	}
	verdict := view.Judge()
	// Drop the verdict if the leader or the symptom is gone. A leader that is merely outranked also does not step down
	// because of bad links. It leaves that to the followers, which know whether their clients are affected.
	if view.Leader != leader.Leader || w.symptom() == ranking.None || symptom == ranking.Outranked && verdict.Reason == ranking.FailsVoters {
		verdict = ranking.Verdict{}
	}
	if w.damper.Allow(w.State.ID, leader.Leader, verdict, time.Now()) && w.replace(view, leader, verdict) {
		w.damper.Acted(w.State.ID, leader.Leader, verdict, time.Now())
		return true
	}
	return false
}

// examineSelf returns the evidence about this node, which is the leader. It polls the voters first. If the poll finds a
// reason to step down that is not urgent, it also takes the time to probe the links.
func (w *Watcher) examineSelf(symptom ranking.Reason) ranking.View {
	timeout := replica.RoundTimeout
	if symptom == ranking.Stalled {
		timeout = w.Timing.Stretched(w.Peers.RecentQuorumRoundTrip()).Stagger
	}
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, timeout)
	defer cancel()
	if view := w.Poll(ctx); view.Judge().Reason < ranking.FailsVoters {
		return view
	}
	return w.Survey(w.Tasks.Ctx)
}

// examineLeader returns the evidence about a leader other than this node. The view is empty unless the surveys find
// that the leader is halted, or that its link to this node is bad. For all other reasons, the leader itself acts.
func (w *Watcher) examineLeader(probeSize int) (view ranking.View, leader replica.LeaderTerm) {
	if own := w.Peers.Progress(); own.Short || own.Diverged || own.Ending { // the fault is on this node
		return view, leader
	}
	first := w.State.Voters()
	if now, known := w.State.LeaderTerm(); known {
		first, w.suspect = []string{w.State.ID, now.Leader}, now.Leader
	}
	reach := w.Peers.Liveness.Distance(w.suspect)
	surveys := [][]string{first, w.State.Voters()}
	// Two surveys normally rule out a brief fault. With a distant leader, one survey takes long enough to do that.
	if w.budget(reach) >= 2*w.Timing.Heartbeat {
		surveys = surveys[1:]
	}
	for _, ids := range surveys {
		if view, leader = w.surveyLeader(ids, probeSize, reach, leader); leader.Leader == "" {
			return view, leader
		}
	}
	// The successor, or the majority that it needs, may be farther away than the leader.
	if farthest := w.Peers.Farthest(); view.Judge().Reason == ranking.None && w.budget(farthest) > w.budget(reach)*3/2 {
		return w.surveyLeader(w.State.Voters(), probeSize, farthest, leader)
	}
	return view, leader
}

// surveyLeader runs one survey for examineLeader. previous is the result of the survey before it, or zero.
func (w *Watcher) surveyLeader(ids []string, probeSize int, reach time.Duration, previous replica.LeaderTerm) (ranking.View, replica.LeaderTerm) {
	view, leader := w.view(w.probe(w.Tasks.Ctx, ids, probeSize, reach))
	if w.suspect = leader.Leader; view.Links.Between(w.State.ID, leader.Leader) == ranking.Bad {
		w.badLinkAt = time.Now()
	} else if w.starved(view) {
		view.Links.Set(w.State.ID, leader.Leader, ranking.Bad)
	}
	_, known := view.Voters[leader.Leader]
	if !known || previous.Leader != "" && previous.Leader != leader.Leader ||
		view.Links.Between(w.State.ID, leader.Leader) != ranking.Bad && !view.Grade(leader.Leader).Halted {
		return ranking.View{}, replica.LeaderTerm{}
	}
	return view, leader
}

// starved reports whether this node gets the leader's heartbeats but none of its entries, although the link works. That
// happens, for example, when the leader cannot read its log.
func (w *Watcher) starved(view ranking.View) bool {
	own, leader := view.Voters[w.State.ID], view.Voters[view.Leader]
	return slices.Contains(leader.Starved, w.State.ID) && time.Since(w.badLinkAt) >= linkRecovery &&
		own.Term == leader.Term && time.Duration(own.LastContact)*time.Millisecond < w.Timing.Heartbeat
}

// mayProbeRate reports whether this node lacks entries, and has sent no large probes for rateProbeInterval.
func (w *Watcher) mayProbeRate() bool {
	if w.State.Raft.Load().LastIndex() >= w.awaited || time.Since(w.rateProbedAt) < rateProbeInterval {
		return false
	}
	w.rateProbedAt = time.Now()
	return true
}

// replace carries out a verdict, and reports whether it has started a change of leader.
func (w *Watcher) replace(view ranking.View, leader replica.LeaderTerm, v ranking.Verdict) bool {
	own, halted := leader.Leader == w.State.ID, view.Grade(leader.Leader).Halted
	switch {
	case own && halted:
		w.PutOnProbation(leader.Term)
		w.logMove(leader, v)
		w.giveWay(v.Successor, leader)
	case own:
		if !w.transferring.CompareAndSwap(false, true) {
			return false
		}
		w.logMove(leader, v)
		// Transfer in the background, because the transfer may wait for a membership change, and Run must keep
		// watching.
		w.Tasks.Go(func() { w.transfer(v.Successor) })
	default:
		if !w.stillReaches(v.Successor, leader.Leader) || w.ask(v.Successor, Request{leader, !halted && view.Links.Between(v.Successor, leader.Leader) != ranking.Bad}) != nil {
			return false
		}
		w.logMove(leader, v)
	}
	return true
}

// stillReaches reports whether the link to the successor is still good. If the leader is much farther away than the
// successor, the survey spent most of its time waiting for the leader. Its probe of the successor is then old, and may
// predate a fault of this node, so stillReaches probes again.
func (w *Watcher) stillReaches(successor, leader string) bool {
	distance := w.Peers.Liveness.Distance
	if successor == w.State.ID || w.budget(distance(leader)) < 2*w.Timing.Heartbeat || distance(successor) > distance(leader)/4 {
		return true
	}
	r, _ := w.HandleSurvey(w.Tasks.Ctx, SurveyRequest{[]string{successor}, smallProbe, w.budget(distance(successor))})
	return len(r.Probes) > 0
}

func (w *Watcher) logMove(leader replica.LeaderTerm, v ranking.Verdict) {
	level := slog.LevelWarn
	if v.Reason == ranking.Outranked {
		level = slog.LevelInfo
	}
	w.Log.Log(w.Tasks.Ctx, level, "replacing the leader", "leader", leader.Leader, "to", v.Successor, "reason", v.Reason.String())
}

func (w *Watcher) transfer(id string) {
	defer w.transferring.Store(false)
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	if err := w.Transferer.TransferTo(ctx, id); err != nil && w.Tasks.Ctx.Err() == nil {
		w.Log.Warn("cannot transfer leadership", "to", id, "error", err)
	}
}

// giveWay makes this halted leader give up leadership. It asks voter id to campaign, because a normal transfer would
// wait for the entries that this leader is stuck on. If no election follows, this node steps down, so that the others
// hold a regular election.
func (w *Watcher) giveWay(id string, own replica.LeaderTerm) {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, 2*w.Timing.Stretched(w.Peers.ElectionRoundTrip()).Heartbeat)
	defer cancel()
	deposed := func() bool { return !w.State.ReplicatesTo(w.State.ID, own.Term) }
	// The voter refuses if another one is taking over already. An older binary knows only TimeoutNow.
	if w.ask(id, Request{From: own}) != nil && sleep.For(ctx, w.Timing.Stagger) && !deposed() {
		_ = w.Trans.AskToCampaign(ctx, id) // deposed shows the outcome
	}
	if w.State.Changed.Until(ctx, deposed) != nil && w.symptom() != ranking.None {
		ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.RoundTimeout)
		defer cancel()
		w.Trans.Resign(ctx, own.Term)
	}
}

// ask asks a voter to take over.
func (w *Watcher) ask(id string, r Request) error {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, 4*w.budget(0)+replica.StoreTime(replica.HangTimeout))
	defer cancel()
	if id == w.State.ID {
		return w.HandleTakeOver(ctx, r)
	}
	caller := rpc.ByID(w.Trans) // a new connection would add three round trips
	if w.Peers.Liveness.Status(id).Missed {
		caller = rpc.ByIDFresh(w.Trans)
	}
	_, err := TopicTakeOver.Call(ctx, caller, id, r)
	return err
}
