package offline

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/system"
)

// unknownAddress is a Timeline.Heir that no member has.
const unknownAddress = "unknown"

// branch returns the timeline of a new cluster that continues the replayed state with the given members. It fills
// in what b keeps of the old history.
func (r *Recovery) branch(b system.Branch, members []system.Member) system.Timeline {
	old := r.machine.Timeline()
	b.Parent, b.Index, b.Kept, b.Node = r.Report.ClusterID, r.Report.Last().Index, r.machine.AppliedAt(), r.Report.NodeID
	if r.IsBesideCluster() {
		// Store the branch as a restore. No other cause tells all binaries, including older ones, that the new cluster
		// does not replace its parent.
		b.Cause = system.CauseRestore
		return system.Timeline{Branches: old.Branches}.Branch(b)
	}
	t := system.Timeline{Branches: old.Branches}.Branch(b)
	if id := r.Report.id; id.Successor != nil && !id.IsStandby() { // the cluster that retired this node has the duties
		return t
	}
	self, _ := r.machine.Member(b.Node)
	isCopy := old.Heir != "" && !slices.ContainsFunc(r.machine.Members(), func(m system.Member) bool { return m.Raft == old.Heir })
	if !isCopy {
		t.Former = slices.DeleteFunc(slices.Clone(old.Former), func(m system.FormerMember) bool { return hasID(members, m.ID) })
	}
	for _, m := range r.leftBehind(members) {
		if _, listed := t.FormerMember(m.ID); !listed || b.Cause == system.CausePromote { // a recovery must not weaken a duty
			t = t.LeaveBehind(m)
		}
	}
	if b.Cause == system.CauseRecover { // a promotion has its own list of notices
		t.Heir = cmp.Or(self.Raft, unknownAddress)
		t.Pending = slices.DeleteFunc(slices.Clone(r.machine.PendingNotices()), func(m system.OldMember) bool {
			return isCopy || m.ID == b.Node || m.NewDir != "" && slices.Contains(r.Report.Configuration.Voters, m.ID) // it has followed
		})
	}
	return t
}

// leftBehind returns the members of the replayed state that are not among the new cluster's.
func (r *Recovery) leftBehind(members []system.Member) (all []system.OldMember) {
	for _, old := range r.machine.Members() {
		if !hasID(members, old.ID) {
			all = append(all, system.OldMember{ID: old.ID, Raft: cmp.Or(r.Report.Addresses[old.ID], old.Raft), Cluster: r.Report.ClusterID, Index: r.Report.Last().Index})
		}
	}
	return all
}

func hasID(members []system.Member, id string) bool {
	return slices.ContainsFunc(members, func(m system.Member) bool { return m.ID == id })
}
