package cloneguard

import (
	"cmp"
	"slices"
	"time"
)

// If the members were restored from backups taken at different times, those with older copies
// cannot vote until they hear from a leader, and the rest may be too few to elect one. But if every
// voter responds, no newer data exists anywhere. The suspended members then vote for the restore
// candidate, the voter with the most up-to-date log, and for no other node.

// memberStatus is what a member reports for choosing a restore candidate.
type memberStatus struct {
	HasLeader  bool `json:"Led"`
	CatchingUp bool `json:"Owes"` // it cannot vote
	Term, Last uint64
	Voters     []string // according to its own log
}

func (s *shared) status() *memberStatus {
	r := s.Node.Raft()
	if r == nil {
		return nil
	}
	_, leader := r.LeaderWithID()
	e := &memberStatus{HasLeader: leader != "", CatchingUp: s.catchUp.Load() > 0, Voters: s.voters()}
	if s.trans.Isolated() { // an isolated node neither votes nor leads
		e.CatchingUp = true
	} else {
		e.Term, e.Last = s.Node.LastEntry()
	}
	return e
}

// pickCandidate returns the voter with the most up-to-date log. It returns "" if any member knows a
// leader, a voter did not respond, or a majority can vote. Configurations may differ, so a node
// counts as a voter if any member lists it as one.
func pickCandidate(all map[string]*memberStatus) (candidate string) {
	var voters []string
	for _, e := range all {
		if e.HasLeader {
			return ""
		}
		voters = append(voters, e.Voters...)
	}
	slices.Sort(voters)
	voters = slices.Compact(voters)
	able := 0
	for _, id := range voters {
		e := all[id]
		if e == nil {
			return ""
		}
		if !e.CatchingUp {
			able++
		}
		if candidate == "" || cmp.Or(cmp.Compare(e.Term, all[candidate].Term), cmp.Compare(e.Last, all[candidate].Last)) > 0 {
			candidate = id
		}
	}
	if able > len(voters)/2 {
		return ""
	}
	return candidate
}

// updateCandidate chooses a restore candidate once the cluster has been stuck for
// Config.Leaderless. This node then only needs to catch up to the candidate's log.
func (c *claimant) updateCandidate(verdicts map[string]verdict) {
	candidate, all := "", map[string]*memberStatus{}
	if c.catchUp.Load() > 0 {
		for id, v := range verdicts {
			if v.Status != nil {
				all[id] = v.Status
			}
		}
		if all[c.NodeID] = c.status(); all[c.NodeID] != nil {
			candidate = pickCandidate(all)
		}
	}
	switch {
	case candidate == "":
		c.stuckSince = time.Time{}
	case c.stuckSince.IsZero():
		c.stuckSince = time.Now()
	}
	if candidate == "" || time.Since(c.stuckSince) < c.Leaderless {
		c.candidate.Store(nil)
		c.Behind(c.catchUp.Load() > 0)
		return
	}
	if c.candidate.Swap(&candidate) == nil {
		c.Log.Warn("most members appear to be restored from older copies; electing the member with the most recent log; any later writes are lost", "leader", candidate)
	}
	c.setCatchUp(all[candidate].Last)
	c.Behind(candidate != c.NodeID)
}
