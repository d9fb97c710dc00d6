// Package ranking decides who should lead. A View holds the evidence about the voters and their links, and ranks
// them; a Damper decides when to act on the result. The package reads no clock and contacts no peer. See DESIGN.md.
package ranking

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
)

const (
	// SlowDelay is the time that a slow leader adds to each entry, by writing or applying it.
	SlowDelay = 250 * time.Millisecond
	// slowFactor is how many times faster than a slow leader its successor must be. The comparison is relative, because
	// large entries or a shared disk slow all voters alike.
	slowFactor = 8
)

// A View is what one node has found out about all voters.
type View struct {
	Leader string // the leader of the latest known term, or ""
	Voters map[string]Voter
	Links  Links
}

// A Voter is the evidence about one voter.
type Voter struct {
	peer.Progress      // zero if Silent
	Silent        bool // it did not respond, although other voters may reach it
	WrongClock    bool
	// Unsettled indicates that the voter may be slow to take over, or may not stay leader: it has only just started, it
	// has a backlog, or a transfer to it has just failed.
	Unsettled bool
}

// A Reason is why a leader should be replaced. The more important reasons come first.
type Reason int

// The reasons. DESIGN.md has them as a table.
const (
	None Reason = iota
	Diverged
	Stalled
	DiskFull
	FailsVoters
	WrongClock
	Slow
	Outranked
	numReasons
)

var reasonTexts = [numReasons]string{
	Diverged:    "its state has diverged",
	Stalled:     "it cannot store, commit or apply entries",
	DiskFull:    "its disk is nearly full",
	FailsVoters: "its link to a voter is bad",
	WrongClock:  "its clock is wrong",
	Slow:        "it writes or applies entries much more slowly than another voter",
	Outranked:   "another voter has a higher priority",
}

func (r Reason) String() string { return reasonTexts[r] }

// A Verdict says who should replace the leader, and why. The zero value means that the leader should stay.
type Verdict struct {
	Successor string
	Reason    Reason
}

// A Grade is a voter with the facts that follow from the whole View.
type Grade struct {
	Voter
	ID string
	// Halted indicates that the voter's disk hangs, that it leads and cannot commit, or that it has long failed to
	// apply entries that another voter has applied.
	Halted bool
	// Isolated indicates that the voter cannot connect to a majority.
	Isolated bool
	// Fails lists the members of a healthy majority that this voter would fail to serve, because their link to it is
	// bad.
	Fails []string

	ready     bool          // it could take over and commit at once
	outvoted  bool          // the leader cannot transfer to it, and too many longer logs deny it an election
	doubtful  int           // like len(Fails), but counts every link that is not clearly good
	goodLinks int           // number of voters to which it has a good link
	commit    time.Duration // lower bound of the time that it would add to each entry as leader; 0 if unknown
}

// Rank returns the voters that could succeed the leader, the best first.
func (v View) Rank() []Grade {
	others := slices.DeleteFunc(v.grades(), func(g Grade) bool { return g.ID == v.Leader || g.Silent || g.Diverged || g.Ending })
	slices.SortFunc(others, func(a, b Grade) int { return cmp.Or(slices.Compare(a.flaws(), b.flaws()), cmp.Compare(a.ID, b.ID)) })
	return others
}

// flaws returns the key by which voters are sorted, the most important part first. Less is better.
func (g Grade) flaws() []int {
	return []int{
		count(g.Halted), count(g.Isolated), count(g.Short), count(!g.ready), count(g.outvoted), count(g.unsettled()),
		g.doubtful, count(g.WrongClock), count(g.slow()), -g.goodLinks, -g.Priority, -int(g.Last),
	}
}

// Judge returns the best voter that would be a better leader than the current one.
func (v View) Judge() Verdict {
	if _, known := v.Voters[v.Leader]; !known {
		return Verdict{}
	}
	leader := v.Grade(v.Leader)
	for _, g := range v.Rank() {
		if reason := g.replaces(leader); reason != None {
			return Verdict{g.ID, reason}
		}
	}
	return Verdict{}
}

// WorstLink returns the worst of the given voter's links to the healthy voters that the leader serves.
func (v View) WorstLink(id string) Link {
	worst := Good
	for _, other := range v.where(v.healthy) {
		if link := v.Links.Between(id, other); link != Good && worst != Bad && v.Links.Between(v.Leader, other) == Good {
			worst = link
		}
	}
	return worst
}

// replaces returns the most important reason for which g is clearly better than the leader. It returns None if g is
// worse for a more important reason. The same evidence therefore never moves leadership back.
func (g Grade) replaces(leader Grade) Reason {
	switch {
	case g.Halted || g.Isolated:
		return None
	case leader.Diverged:
		return Diverged
	case leader.Halted:
		return Stalled.only(g.ready)
	case leader.Short != g.Short:
		return DiskFull.only(leader.Short)
	case !g.ready:
		return None
	case g.doubtful < len(leader.Fails):
		return FailsVoters
	case len(g.Fails) > len(leader.Fails) || g.unsettled():
		return None
	case leader.WrongClock != g.WrongClock:
		return WrongClock.only(leader.WrongClock)
	case g.outpaces(leader):
		return Slow
	case leader.outpaces(g) || g.slow() && !leader.slow():
		return None
	}
	return Outranked.only(g.Priority > leader.Priority)
}

func (r Reason) only(holds bool) Reason {
	if holds {
		return r
	}
	return None
}

func (g Grade) unsettled() bool { return g.Unsettled || g.GaveWay }

func (g Grade) slow() bool { return g.SlowDisk || g.Pace.MinDelay >= SlowDelay }

func (g Grade) outpaces(other Grade) bool {
	return other.Pace.MinDelay >= SlowDelay && g.commit > 0 && g.commit <= other.Pace.MinDelay/slowFactor
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
