package cluster

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
)

// eventLog logs leader changes and member outages: one line per change, and a reminder every minute
// while an outage lasts. Only the leader reports on members. During a long leaderless period every
// node logs.
type journal struct {
	*core
	leadership *leadership
	peers      *peers

	log    *slog.Logger
	absent map[string]*absence
	leader string // last logged leader and its term
	term   uint64
	led    time.Time // when a leader was last known
	said   time.Time // when an outage was last logged
}

// outage is a period during which a member does not respond.
type absence struct {
	since     time.Time
	told      bool
	oldBinary bool // an outdated binary has been logged
}

const (
	// outageThreshold is how long a member must be unresponsive before it is logged.
	absentFor = time.Second
	// reminderInterval is how often an ongoing outage is logged again.
	remindEvery = time.Minute
)

func newJournal(c *core, l *leadership, p *peers) *journal {
	return &journal{core: c, leadership: l, peers: p, log: c.log, absent: make(map[string]*absence), led: time.Now()}
}

// run polls the other members and logs what changes.
func (j *journal) watch() {
	j.led = time.Now()
	var quiet lull
	for j.ctx.Err() == nil {
		if !quiet.lasts(j.core) || !j.peers.allThere() {
			j.peers.round()
		}
		if j.ctx.Err() == nil && !j.peers.liveness.ending.Load() {
			j.look(time.Now())
		}
		j.cfg.Ticker.Await(j.ctx, livenessPause)
	}
}

// check logs what has changed since the previous call.
func (j *journal) look(now time.Time) {
	r := j.raft.Load()
	if r == nil || j.identity().State == datadir.Left || len(j.servers()) == 0 { // standalone, removed, or not yet admitted
		j.led = now
		return
	}
	leader, self, known := j.leadership.leader()
	if known {
		j.led = now
		if term := r.CurrentTerm(); leader.ID != "" && (leader.ID != j.leader || term != j.term) {
			j.leader, j.term = leader.ID, term
			j.log.Info("there is a leader", "leader", leader.ID, "term", term)
		}
	}
	j.roll(now)
	switch {
	case self:
		j.miss(now)
	case now.Sub(j.led) > j.timing.leaderless:
		j.missLeader(now)
	}
}

// updateOutages opens and closes outages according to the latest responses.
func (j *journal) roll(now time.Time) {
	members := make(map[string]bool)
	for _, s := range j.servers() {
		id := string(s.ID)
		if id == j.cfg.NodeID {
			continue
		}
		members[id] = true
		a := j.absent[id]
		switch _, there := j.peers.liveness.last(id); {
		case !there && a == nil:
			j.absent[id] = &absence{since: now}
		case there && a != nil:
			delete(j.absent, id)
			if a.told {
				j.log.Info("a member answers again", "member", id, "after", now.Sub(a.since).Round(time.Second))
			}
		}
	}
	for id := range j.absent {
		if !members[id] { // removed from the cluster
			delete(j.absent, id)
		}
	}
}

// reportMembers logs unresponsive members. A graceful shutdown becomes a warning only if the member
// stays down. It runs on the leader.
func (j *journal) miss(now time.Time) {
	var stay []string
	for id, a := range j.absent {
		gone := now.Sub(a.since)
		switch parted := j.peers.liveness.hasParted(id); {
		case !a.oldBinary && j.peers.liveness.runsOldBinary(id):
			a.told, a.oldBinary, j.said = true, true, now
			j.log.Warn("a member runs a binary that is too old and counts as down; start it with the binary that the others run", "member", id, "error", j.peers.liveness.reason(id))
		case a.told && gone >= remindEvery:
			stay = append(stay, id)
		case a.told || !parted && gone < absentFor:
		case parted:
			a.told = true
			j.log.Info("a member was stopped", "member", id)
		default:
			a.told, j.said = true, now
			j.log.Warn("a member does not answer; find out why, and start it again or remove it with RAFT.LEAVE", "member", id, "answering", j.answering(), "error", j.peers.liveness.reason(id))
		}
	}
	if len(stay) > 0 && now.Sub(j.said) >= remindEvery {
		j.said = now
		slices.Sort(stay)
		j.log.Warn("members are still missing; start them again or remove them with RAFT.LEAVE", "members", strings.Join(stay, " "), "answering", j.answering())
	}
}

// reportNoLeader logs that there is no leader and which members are unresponsive.
func (j *journal) missLeader(now time.Time) {
	if now.Sub(j.said) < remindEvery {
		return
	}
	j.said, j.leader = now, ""
	var missing, why []string
	for id, a := range j.absent {
		a.told = true
		missing = append(missing, id)
	}
	slices.Sort(missing)
	for _, id := range missing {
		why = append(why, id+": "+j.peers.liveness.reason(id))
	}
	what := "there is no leader, so nothing is read or written"
	about := []any{"answering", j.answering(), "for", now.Sub(j.led).Round(time.Second)}
	if len(missing) > 0 {
		what += "; a majority of the voters must answer: start those that are missing"
		about = append(about, "missing", strings.Join(missing, " "), "error", strings.Join(why, "; "))
	}
	if len(missing) > 0 && j.answering() == j.cfg.NodeID {
		what += ", or, if the other nodes moved, start this one with --join ADDR of one of them"
	}
	j.log.Warn(what, about...)
}

// responsive lists the responsive members, including this node.
func (j *journal) answering() string {
	var all []string
	for _, s := range j.servers() {
		if j.absent[string(s.ID)] == nil {
			all = append(all, string(s.ID))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
