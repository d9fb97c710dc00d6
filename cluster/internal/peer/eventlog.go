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
// while an outage lasts. Only the leader reports on members. During a long leaderless period every
// node logs.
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
	oldBinary bool // an outdated binary has been logged
}

const (
	// outageThreshold is how long a member must be unresponsive before it is logged.
	outageThreshold = time.Second
	// reminderInterval is how often an ongoing outage is logged again.
	reminderInterval = time.Minute
)

// Init prepares the event log for use.
func (j *EventLog) Init() { j.outages, j.lastLeaderAt = make(map[string]*outage), time.Now() }

// Run polls the other members and logs what changes.
func (j *EventLog) Run() {
	j.lastLeaderAt = time.Now()
	var quiet replica.IdleFilter
	for j.Tasks.Ctx.Err() == nil {
		if !quiet.Skip(j.State, j.Tasks.Ticker) || !j.Peers.allHealthy() {
			j.Peers.PollAll()
		}
		if j.Tasks.Ctx.Err() == nil && !j.Peers.Liveness.shuttingDown.Load() {
			j.Check(time.Now())
		}
		j.Tasks.Ticker.Await(j.Tasks.Ctx, pollInterval)
	}
}

// Check logs what has changed since the previous call.
func (j *EventLog) Check(now time.Time) {
	r := j.State.Raft.Load()
	if r == nil || j.State.Identity().State == datadir.Left || len(j.State.Servers()) == 0 { // standalone, removed, or not yet admitted
		j.lastLeaderAt = now
		return
	}
	leader, self, known := j.Leadership.Leader()
	if known {
		j.lastLeaderAt = now
		if term := r.CurrentTerm(); leader.ID != "" && (leader.ID != j.leader || term != j.term) {
			j.leader, j.term = leader.ID, term
			j.Log.Info("there is a leader", "leader", leader.ID, "term", term)
		}
	}
	j.updateOutages(now)
	switch {
	case self:
		j.reportMembers(now)
	case now.Sub(j.lastLeaderAt) > j.Timing.Leaderless:
		j.reportNoLeader(now)
	}
}

// updateOutages opens and closes outages according to the latest responses.
func (j *EventLog) updateOutages(now time.Time) {
	members := make(map[string]bool)
	for _, s := range j.State.Servers() {
		id := string(s.ID)
		if id == j.State.ID {
			continue
		}
		members[id] = true
		a := j.outages[id]
		switch _, there := j.Peers.Liveness.LastContact(id); {
		case !there && a == nil:
			j.outages[id] = &outage{since: now}
		case there && a != nil:
			delete(j.outages, id)
			if a.logged {
				j.Log.Info("a member answers again", "member", id, "after", now.Sub(a.since).Round(time.Second))
			}
		}
	}
	for id := range j.outages {
		if !members[id] { // removed from the cluster
			delete(j.outages, id)
		}
	}
}

// reportMembers logs unresponsive members. A graceful shutdown becomes a warning only if the member
// stays down. It runs on the leader.
func (j *EventLog) reportMembers(now time.Time) {
	var stillDown []string
	for id, a := range j.outages {
		gone := now.Sub(a.since)
		switch stopping := j.Peers.Liveness.isStopping(id); {
		case !a.oldBinary && j.Peers.Liveness.runsOldBinary(id):
			a.logged, a.oldBinary, j.lastLoggedAt = true, true, now
			j.Log.Warn("a member runs a binary that is too old and counts as down; start it with the binary that the others run", "member", id, "error", j.Peers.Liveness.reason(id))
		case a.logged && gone >= reminderInterval:
			stillDown = append(stillDown, id)
		case a.logged || !stopping && gone < outageThreshold:
		case stopping:
			a.logged = true
			j.Log.Info("a member was stopped", "member", id)
		default:
			a.logged, j.lastLoggedAt = true, now
			j.Log.Warn("a member does not answer; find out why, and start it again or remove it with RAFT.LEAVE", "member", id, "answering", j.responsive(), "error", j.Peers.Liveness.reason(id))
		}
	}
	if len(stillDown) > 0 && now.Sub(j.lastLoggedAt) >= reminderInterval {
		j.lastLoggedAt = now
		slices.Sort(stillDown)
		j.Log.Warn("members are still missing; start them again or remove them with RAFT.LEAVE", "members", strings.Join(stillDown, " "), "answering", j.responsive())
	}
}

// reportNoLeader logs that there is no leader and which members are unresponsive.
func (j *EventLog) reportNoLeader(now time.Time) {
	if now.Sub(j.lastLoggedAt) < reminderInterval {
		return
	}
	j.lastLoggedAt, j.leader = now, ""
	var missing, why []string
	for id, a := range j.outages {
		a.logged = true
		missing = append(missing, id)
	}
	slices.Sort(missing)
	for _, id := range missing {
		why = append(why, id+": "+j.Peers.Liveness.reason(id))
	}
	what := "there is no leader, so nothing is read or written"
	about := []any{"answering", j.responsive(), "for", now.Sub(j.lastLeaderAt).Round(time.Second)}
	if len(missing) > 0 {
		what += "; a majority of the voters must answer: start those that are missing"
		about = append(about, "missing", strings.Join(missing, " "), "error", strings.Join(why, "; "))
	}
	if len(missing) > 0 && j.responsive() == j.State.ID {
		what += ", or, if the other nodes moved, start this one with --join ADDR of one of them"
	}
	j.Log.Warn(what, about...)
}

// responsive lists the responsive members, including this node.
func (j *EventLog) responsive() string {
	var all []string
	for _, s := range j.State.Servers() {
		if j.outages[string(s.ID)] == nil {
			all = append(all, string(s.ID))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
