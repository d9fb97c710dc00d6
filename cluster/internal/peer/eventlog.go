package peer

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// EventLog logs leader changes and member outages: one line per change, and a reminder every minute
// while an outage lasts. Normally only the leader logs member outages, but every node does so if
// the cluster has no leader for a long time.
type EventLog struct {
	State  *replica.State
	Tasks  *task.Group
	Log    *slog.Logger
	Timing replica.Timing

	Leadership Leadership
	Peers      *Monitor

	outages      map[string]*outage
	leader       string // last logged leader and its term
	term         uint64
	lastLeaderAt time.Time // when a leader was last known
	lastLoggedAt time.Time // when an outage was last logged
}

// outage is a period during which a member does not respond.
type outage struct {
	since     time.Time
	logged    bool
	oldBinary bool // the warning about the member's outdated binary has been logged
}

const (
	// outageThreshold is how long a member must be unresponsive before it is logged.
	outageThreshold = time.Second
	// reminderInterval is how often an ongoing outage is logged again.
	reminderInterval = time.Minute
)

// Init prepares the event log for use.
func (e *EventLog) Init() { e.outages, e.lastLeaderAt = make(map[string]*outage), time.Now() }

// Run polls the other members and logs what changes.
func (e *EventLog) Run() {
	e.lastLeaderAt = time.Now()
	var quiet replica.IdleFilter
	for e.Tasks.Ctx.Err() == nil {
		if !quiet.Skip(e.State, e.Tasks.Ticker) || !e.Peers.allHealthy() || e.Peers.points.any() {
			e.Peers.PollAll()
		}
		if e.Tasks.Ctx.Err() == nil && !e.Peers.Liveness.shuttingDown.Load() {
			e.Check(time.Now())
		}
		e.Tasks.Ticker.Await(e.Tasks.Ctx, pollInterval)
	}
}

// Check logs what has changed since the previous call.
func (e *EventLog) Check(now time.Time) {
	r := e.State.Raft.Load()
	if r == nil || e.State.Identity().State == datadir.Left || len(e.State.Servers()) == 0 { // standalone, removed, or not yet admitted
		e.lastLeaderAt = now
		return
	}
	leader, self, known := e.Leadership.Leader()
	if known {
		e.lastLeaderAt = now
		if term := r.CurrentTerm(); leader.ID != "" && (leader.ID != e.leader || term != e.term) {
			e.leader, e.term = leader.ID, term
			e.Log.Info("leader elected", "leader", leader.ID, "term", term)
		}
	}
	e.updateOutages(now)
	switch {
	case self:
		e.reportMembers(now)
	case now.Sub(e.lastLeaderAt) > e.Timing.Leaderless:
		e.reportNoLeader(now)
	}
}

// updateOutages records the start and end of each member's outage, based on the latest responses.
func (e *EventLog) updateOutages(now time.Time) {
	members := make(map[string]bool)
	for _, s := range e.State.Servers() {
		id := string(s.ID)
		if id == e.State.ID {
			continue
		}
		members[id] = true
		a := e.outages[id]
		switch _, alive := e.Peers.Liveness.LastContact(id); {
		case !alive && a == nil:
			e.outages[id] = &outage{since: now}
		case alive && a != nil:
			delete(e.outages, id)
			if a.logged {
				e.Log.Info("member is responding again", "member", id, "after", now.Sub(a.since).Round(time.Second))
			}
		}
	}
	for id := range e.outages {
		if !members[id] { // removed from the cluster
			delete(e.outages, id)
		}
	}
}

// reportMembers logs unresponsive members. A graceful shutdown becomes a warning only if the member
// stays down. It runs on the leader.
func (e *EventLog) reportMembers(now time.Time) {
	var stillDown []string
	for id, a := range e.outages {
		downtime := now.Sub(a.since)
		switch stopping := e.Peers.Liveness.isStopping(id); {
		case !a.oldBinary && e.Peers.Liveness.runsOldBinary(id):
			a.logged, a.oldBinary, e.lastLoggedAt = true, true, now
			e.Log.Warn("member is running an outdated binary and is treated as down; upgrade it to the version that the other members run", "member", id, "error", e.Peers.Liveness.failureReason(id))
		case a.logged && downtime >= reminderInterval:
			stillDown = append(stillDown, id)
		case a.logged || !stopping && downtime < outageThreshold:
		case stopping:
			a.logged = true
			e.Log.Info("member shut down gracefully", "member", id)
		default:
			a.logged, e.lastLoggedAt = true, now
			e.Log.Warn("member is not responding; restart it or remove it with RAFT.LEAVE", "member", id, "answering", e.responsive(), "error", e.Peers.Liveness.failureReason(id))
		}
	}
	if len(stillDown) > 0 && now.Sub(e.lastLoggedAt) >= reminderInterval {
		e.lastLoggedAt = now
		slices.Sort(stillDown)
		e.Log.Warn("members are still down; restart them or remove them with RAFT.LEAVE", "members", strings.Join(stillDown, " "), "answering", e.responsive())
	}
}

// reportNoLeader logs that there is no leader and which members are unresponsive.
func (e *EventLog) reportNoLeader(now time.Time) {
	if now.Sub(e.lastLoggedAt) < reminderInterval {
		return
	}
	e.lastLoggedAt, e.leader = now, ""
	var missing, why []string
	for id, a := range e.outages {
		a.logged = true
		missing = append(missing, id)
	}
	slices.Sort(missing)
	for _, id := range missing {
		why = append(why, id+": "+e.Peers.Liveness.failureReason(id))
	}
	what := "cluster has no leader and cannot serve reads or writes"
	about := []any{"answering", e.responsive(), "for", now.Sub(e.lastLeaderAt).Round(time.Second)}
	if len(missing) > 0 {
		what += "; a majority of the voters must be reachable, so start the missing members"
		about = append(about, "missing", strings.Join(missing, " "), "error", strings.Join(why, "; "))
	}
	if len(missing) > 0 && e.responsive() == e.State.ID {
		what += "; if their addresses have changed, restart this node with --join set to one of the new addresses"
	}
	e.Log.Warn(what, about...)
}

// responsive lists the responsive members, including this node.
func (e *EventLog) responsive() string {
	var all []string
	for _, s := range e.State.Servers() {
		if e.outages[string(s.ID)] == nil {
			all = append(all, string(s.ID))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
