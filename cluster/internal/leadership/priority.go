package leadership

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

const (
	priorityInterval = 2 * time.Second
	// minFitChecks is the number of consecutive checks that a preferred voter must pass. It doubles,
	// up to maxFitChecks, whenever this node has to yield again within flapWindow, so a preferred
	// voter that cannot keep leadership causes few interruptions.
	minFitChecks, maxFitChecks = 3, 256
	flapWindow                 = 2 * maxFitChecks * priorityInterval
)

// A Yielder transfers leadership to a healthy voter with a higher priority. Elections ignore
// priorities, so they never delay a failover.
type Yielder struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	Leadership *Tracker
	Transferer *Transferer
	Peers      Peers
	// Outranked reports, from cached state, whether any member has a higher priority.
	Outranked func() bool

	committed uint64 // the commit index at the previous check; owned by Run
}

// Run yields leadership whenever a preferred voter is ready for it.
func (y *Yielder) Run() {
	var candidate string
	var lastYield time.Time
	passed, required := 0, minFitChecks
	for y.Tasks.Ctx.Err() == nil {
		y.Tasks.Ticker.Await(y.Tasks.Ctx, priorityInterval)
		id := y.preferred()
		if id != candidate || id == "" {
			candidate, passed = id, 0
			continue
		}
		if time.Since(lastYield) > flapWindow {
			required = minFitChecks
		}
		if passed++; passed < required {
			continue
		}
		if !y.Transferer.KeepsLinks(y.Tasks.Ctx, id) {
			passed = 0
			continue
		}
		y.Log.Info("transferring leadership to a voter with a higher priority", "to", id)
		ctx, cancel := context.WithTimeout(y.Tasks.Ctx, y.Transferer.LeaderWait)
		if err := y.Transferer.TransferTo(ctx, id); err != nil && y.Tasks.Ctx.Err() == nil {
			y.Log.Warn("cannot transfer leadership to the preferred voter; will retry", "to", id, "error", err)
		}
		cancel()
		passed, required, lastYield = 0, min(2*required, maxFitChecks), time.Now()
	}
}

// preferred returns the fit voter with the highest priority above this leader's, or "". A slow disk
// disqualifies a voter, unless this leader's disk is slow too.
func (y *Yielder) preferred() (best string) {
	if _, leading := y.Leadership.Serving(); !leading || !y.Outranked() {
		return ""
	}
	committed := y.committed
	y.committed = y.State.Raft.Load().CommitIndex()
	ctx, cancel := context.WithTimeout(y.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	voters := y.Peers.PollVoters(ctx)
	own := y.Peers.Progress()
	highest := own.Priority
	for _, id := range y.State.OtherVoters() {
		if p, ok := voters[id]; ok && p.Priority > highest && fitToLead(p, voters, committed) && (!p.SlowDisk || own.SlowDisk) {
			best, highest = id, p.Priority
		}
	}
	return best
}

// fitToLead reports whether a voter is healthy, reaches the responsive voters, and has stored what
// was committed at the previous check.
func fitToLead(p peer.Progress, responsive map[string]peer.Progress, committed uint64) bool {
	for id := range p.Unreachable {
		if _, ok := responsive[id]; ok {
			return false
		}
	}
	return !p.Short && !p.Diverged && !p.Ending && !p.Busy && !p.Waits && !p.GaveWay && p.Last >= committed
}
