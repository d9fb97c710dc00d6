package cloneguard

import (
	"cmp"
	"slices"
	"time"
)

// All members may have been restored from copies made at different times. Members with an
// older copy then have no vote until they hear from a leader, and the others are too few
// to elect one. But if every voter answers, there is no more data than what they have.
// Then the members without a vote vote for the heir, the voter with the longest log, and
// for nobody else.

// estate is what a member says about itself to members that look for an heir.
type estate struct {
	Led        bool // it knows a leader
	Owes       bool // it has no vote
	Term, Last uint64
	Voters     []string // according to its log
}

func (s *shared) estate() *estate {
	r := s.Node.Raft()
	if r == nil {
		return nil
	}
	_, leader := r.LeaderWithID()
	e := &estate{Led: leader != "", Owes: s.owes.Load() > 0, Voters: s.voters()}
	e.Term, e.Last = s.Node.LastEntry()
	return e
}

// heirOf returns the voter with the longest log. There is no heir if a leader is known,
// if a voter did not answer, or if a majority may vote. The members' configurations may
// differ: a node counts as a voter if it is one in any of them.
func heirOf(all map[string]*estate) (heir string) {
	var voters []string
	for _, e := range all {
		if e.Led {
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
		if !e.Owes {
			able++
		}
		if heir == "" || cmp.Or(cmp.Compare(e.Term, all[heir].Term), cmp.Compare(e.Last, all[heir].Last)) > 0 {
			heir = id
		}
	}
	if able > len(voters)/2 {
		return ""
	}
	return heir
}

// inherit finds the heir, if there has been one for long enough. This node then owes no more than
// the heir has.
func (c *claimant) inherit(said map[string]verdict) {
	heir, all := "", map[string]*estate{}
	if c.owes.Load() > 0 {
		for id, v := range said {
			if v.Estate != nil {
				all[id] = v.Estate
			}
		}
		if all[c.NodeID] = c.estate(); all[c.NodeID] != nil {
			heir = heirOf(all)
		}
	}
	switch {
	case heir == "":
		c.leaderless = time.Time{}
	case c.leaderless.IsZero():
		c.leaderless = time.Now()
	}
	if heir == "" || time.Since(c.leaderless) < c.Leaderless {
		c.heir.Store(nil)
		c.Behind(c.owes.Load() > 0)
		return
	}
	if c.heir.Swap(&heir) == nil {
		c.Log.Warn("most members seem to have been restored from older copies: the one with the most data will lead; data that none of them has is lost", "leader", heir)
	}
	c.owe(all[heir].Last)
	c.Behind(heir != c.NodeID)
}
