package cluster

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
)

// journal has the log say who leads and which members are gone. It writes one line when that
// changes, and one a minute while something is missing. The leader speaks for all. If there is
// no leader for long, each node speaks.
type journal struct {
	*core
	leadership *leadership
	peers      *peers

	log    *slog.Logger
	absent map[string]*absence
	leader string // the last leader that was logged, and its term
	term   uint64
	led    time.Time // when there last was a leader
	said   time.Time // when the log last said that something is missing
}

// absence is how long a member has not answered, and whether the log says so.
type absence struct {
	since     time.Time
	told      bool
	oldBinary bool // the log says that it runs a binary that is too old
}

const (
	// absentFor is how long a member must be silent before the log says so.
	absentFor = time.Second
	// remindEvery is how often the log repeats what is still missing.
	remindEvery = time.Minute
)

func newJournal(c *core, l *leadership, p *peers) *journal {
	return &journal{core: c, leadership: l, peers: p, log: c.log, absent: make(map[string]*absence), led: time.Now()}
}

// watch keeps asking the other members whether they are there, and logs what changed.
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

// look logs what has changed since the last line.
func (j *journal) look(now time.Time) {
	r := j.raft.Load()
	if r == nil || j.identity().State == datadir.Left || len(j.servers()) == 0 { // alone, removed, or not admitted yet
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

// roll records who is there and who is not.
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
		if !members[id] { // it was removed
			delete(j.absent, id)
		}
	}
}

// miss tells of members that are gone, as the leader. If a member said that it ends, nobody need
// do anything, unless it stays away.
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

// missLeader logs that there is no leader, and who does not answer.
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

// answering lists the members that answer, this one among them.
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
