package diagnosis

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
)

// maxRecoveryPoint is the highest healthy recovery point, in seconds. It outlasts a failover.
const maxRecoveryPoint = 10

// checkLearners reports the permanent learners that could not take over without a large loss.
func (r *Report) checkLearners() {
	for i := range r.Members {
		if m := &r.Members[i]; m.Learner {
			r.checkRecoveryPoint(m)
			r.checkLearnerMemory(m)
		}
	}
}

func (r *Report) checkRecoveryPoint(m *Member) {
	f := Finding{
		Code: RecoveryPoint, Severity: Warning, Nodes: []string{m.ID},
		Next: "If this lasts, check the learner's link to the leader, its disk and its CPU. See raftkv help regions.",
	}
	switch {
	case m.RecoveryPoint != nil && *m.RecoveryPoint > maxRecoveryPoint:
		f.Cause = fmt.Sprintf("Learner %s may lack the writes of the last %s.", m.ID, seconds(*m.RecoveryPoint))
	case m.RecoveryPoint != nil:
		return
	case m.Up && (m.Node == nil || m.Node.KnownVersion < feature.Regions): // an older binary measures none
		return
	default:
		f.Cause = fmt.Sprintf("Learner %s has no known recovery point, so it may lack any write.", m.ID)
	}
	r.add(f)
}

// checkLearnerMemory reports a learner that will run out of memory, because writes are limited only by
// maxmemory and the memory of the voters.
func (r *Report) checkLearnerMemory(m *Member) {
	if m.Node == nil {
		return
	}
	mem, hot := m.Node.Memory, m.Node.inMemory()
	protected := slices.ContainsFunc(r.reporting(), func(v *Member) bool {
		limits := v.Node.Memory
		return v.Voter && (limits.Limit != 0 && limits.Limit <= mem.Limit && (v.Node.Tiering == nil || m.Node.Tiering != nil) ||
			limits.Max != 0 && limits.Max <= mem.Data+mem.Room)
	})
	if mem.Limit != 0 && !protected && r.Leader != "" && float64(hot) >= nearlyFull*float64(hot+mem.Room) {
		r.add(Finding{
			Code: LearnerMemory, Severity: Warning, Nodes: []string{m.ID},
			Cause: fmt.Sprintf("Learner %s is near its memory limit of %s, and writes do not stop for it.", m.ID, bytes(mem.Limit)),
			Next:  "Give it as much memory as the voters, or lower maxmemory.",
		})
	}
}
