package diagnosis

import (
	"math/bits"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxExactVoters bounds the exhaustive search in tolerates, which visits every subset of the voters.
const maxExactVoters = 15

// topology records which voters work.
type topology struct {
	voters  int       // including those that are down
	working []*Member // the voters that can vote
	leader  *Member   // nil if there is none
}

func newTopology(members []Member) topology {
	var t topology
	for i := range members {
		m := &members[i]
		if !m.Voter && !m.Suspended {
			continue
		}
		t.voters++
		if m.Up && m.is(api.Leader) {
			t.leader = m
		}
		if m.Up && !m.Suspended && (m.Node == nil || !m.Node.Disk.Hung && !m.Node.Loading) {
			t.working = append(t.working, m)
		}
	}
	return t
}

func (t topology) quorum() int { return t.voters/2 + 1 }

// tolerates returns the largest k such that writes continue whichever k voters fail, or 0.
func (t topology) tolerates(now time.Time) int {
	if slices.ContainsFunc(t.working, func(m *Member) bool { return m.wouldStallClients(now) }) {
		return 0 // it may win the next election
	}
	if len(t.working) > maxExactVoters {
		return max(t.countFlawless()-t.quorum(), 0)
	}
	g := t.graph()
	fatal := len(t.working) // size of the smallest set of failures that stops writes
	for alive := range voterSet(1) << len(t.working) {
		if failed := len(t.working) - alive.len(); failed < fatal && !g.commits(alive) {
			fatal = failed
		}
	}
	return max(fatal-1, 0)
}

// countFlawless counts the sound voters that reach all working voters.
func (t topology) countFlawless() (n int) {
	for _, m := range t.working {
		if t.isSound(m) && !slices.ContainsFunc(t.working, func(v *Member) bool { return m.linkError(v.ID) != "" }) {
			n++
		}
	}
	return n
}

// isSound reports whether a working voter is known to store new entries promptly, and to be able to
// lead. Storing is not enough: a voter that never campaigns still refuses its vote to shorter logs.
func (t topology) isSound(m *Member) bool {
	return m.Error == "" && m.Lag <= maxLag && !t.isStuck(m) && !m.is(api.Diverged) && (m.Node == nil || !m.Node.Disk.Low && !m.Node.InstallFailed)
}

// isStuck reports whether the leader finds that m stores none of the entries that it lacks.
func (t topology) isStuck(m *Member) bool {
	return t.leader != nil && t.leader.Node != nil && slices.Contains(t.leader.Node.StuckVoters, m.ID)
}

// wouldStallClients reports whether m would keep leadership, but not serve new clients.
func (m *Member) wouldStallClients(now time.Time) bool {
	n := m.Node
	return n != nil && (n.SlowEntry > 0 || n.Clients.Max > 0 && n.Clients.Connected >= n.Clients.Max ||
		!n.Certificate.IsZero() && n.Certificate.Before(now))
}

// A voterSet has a bit for each element of topology.working.
type voterSet uint

func (s voterSet) len() int       { return bits.OnesCount(uint(s)) }
func (s voterSet) has(i int) bool { return s&(1<<i) != 0 }

// graph records which working voters can reach each other. Leaders and candidates dial the other
// voters, so only that direction counts.
type graph struct {
	reach         []voterSet // each includes the voter itself
	sound, leader voterSet
	quorum        int
}

func (t topology) graph() graph {
	g := graph{reach: make([]voterSet, len(t.working)), quorum: t.quorum()}
	for i, m := range t.working {
		if t.isSound(m) {
			g.sound |= 1 << i
		}
		if m == t.leader {
			g.leader = 1 << i
		}
		for j, v := range t.working {
			if m.linkError(v.ID) == "" {
				g.reach[i] |= 1 << j
			}
		}
	}
	return g
}

// commits reports whether writes continue if only the voters in alive remain.
func (g graph) commits(alive voterSet) bool {
	sound := alive & g.sound
	committing := g.reachingQuorum(sound, sound)
	if committing&g.leader != 0 {
		return true
	}
	if g.reachingQuorum(sound, alive) != committing {
		return false // a voter may lead thanks to followers that store nothing
	}
	// The logs may end in any order. At worst, the voters that cannot win have the longest logs and vote
	// for no other candidate, which may keep further voters from winning.
	for committing != sound {
		sound, committing = committing, g.reachingQuorum(committing, committing)
	}
	return committing != 0
}

// reachingQuorum returns the candidates that reach a quorum within followers.
func (g graph) reachingQuorum(candidates, followers voterSet) (result voterSet) {
	for i, reach := range g.reach {
		if candidates.has(i) && (reach&followers).len() >= g.quorum {
			result |= 1 << i
		}
	}
	return result
}
