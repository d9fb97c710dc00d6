package diagnosis

import (
	"math/bits"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxExactVoters bounds the exhaustive search in tolerates, which visits every subset of the voters.
const maxExactVoters = 15

// topology records which working voters can reach each other.
type topology struct {
	voters  int       // including those that are down
	working []*Member // the voters that can store entries
	leader  *Member   // nil if there is none
}

func newTopology(members []Member) topology {
	var t topology
	for i := range members {
		m := &members[i]
		if !m.Voter {
			continue
		}
		t.voters++
		if m.Up && m.is(api.Leader) {
			t.leader = m
		}
		if m.Up && (m.Node == nil || !m.Node.Disk.Hung && !m.Node.Loading) {
			t.working = append(t.working, m)
		}
	}
	return t
}

func (t topology) quorum() int { return t.voters/2 + 1 }

// reach returns the set of working voters that would follow m as leader, as bits that index
// t.working. A leader dials its followers, so only that direction counts. A voter that the
// current leader cannot reach has a stale log, so only other stale voters would elect it.
func (t topology) reach(m *Member) (set uint) {
	if m.is(api.Diverged) {
		return 0 // votes, but never leads
	}
	for i, v := range t.working {
		if m.linkError(v.ID) == "" && (!t.isStale(m) || t.isStale(v)) {
			set |= 1 << i
		}
	}
	return set
}

func (t topology) isStale(m *Member) bool { return t.leader != nil && t.leader.linkError(m.ID) != "" }

// tolerates returns the largest k such that, whichever k working voters fail, a survivor can still
// reach a quorum. It returns a negative number if none can now.
func (t topology) tolerates() int {
	if len(t.working) > maxExactVoters {
		return len(t.working) - t.quorum()
	}
	reach := make([]uint, len(t.working))
	for i, m := range t.working {
		reach[i] = t.reach(m)
	}
	fatal := len(t.working) // size of the smallest set of failures that leaves no leader
	for failed := range uint(1) << len(t.working) {
		survives := false
		for i, set := range reach {
			survives = survives || failed&(1<<i) == 0 && bits.OnesCount(set&^failed) >= t.quorum()
		}
		if !survives {
			fatal = min(fatal, bits.OnesCount(failed))
		}
	}
	return fatal - 1
}
