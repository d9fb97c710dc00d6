package ranking

import (
	"maps"
	"slices"
	"time"
)

// A Link is the quality of the connection between two voters.
type Link int

// The qualities of a link. Fair is a margin between Good and Bad, which keeps leadership from moving between similar
// voters.
const (
	Fair Link = iota // neither clearly good nor bad, or unknown
	Good
	Bad
)

// Links holds the quality of each link. A link that was never set is Fair.
type Links map[[2]string]Link

// Set records the quality of the link between a and b, in both directions.
func (l Links) Set(a, b string, quality Link) { l[[2]string{min(a, b), max(a, b)}] = quality }

// Between returns the quality of the link between a and b. A voter's link to itself is Good.
func (l Links) Between(a, b string) Link {
	if a == b {
		return Good
	}
	return l[[2]string{min(a, b), max(a, b)}]
}

// Grade returns the grade of one of the voters.
func (v View) Grade(id string) Grade { return v.grade(id, v.inHealthyMajority()) }

func (v View) grades() (all []Grade) {
	mustServe := v.inHealthyMajority()
	for id := range v.Voters {
		all = append(all, v.grade(id, mustServe))
	}
	return all
}

// grade grades a voter as the leader of the voters in mustServe.
func (v View) grade(id string, mustServe []string) Grade {
	g := Grade{Voter: v.Voters[id], ID: id, Halted: v.halted(id)}
	for _, other := range mustServe {
		link := v.Links.Between(id, other)
		if g.doubtful += count(link != Good); link == Bad {
			g.Fails = append(g.Fails, other)
		}
	}
	reached := v.where(func(other string) bool { return v.Links.Between(id, other) != Bad })
	linked := v.where(func(other string) bool { return v.Links.Between(id, other) == Good })
	g.Isolated, g.goodLinks = len(reached) < v.quorum(), len(linked)

	followers := slices.DeleteFunc(linked, func(other string) bool { return other != id && (!v.healthy(other) || v.Voters[other].Waits) })
	g.ready = !g.Busy && !g.Waits && len(followers) >= v.quorum()
	g.commit = v.commitTime(id, followers)
	if v.halted(v.Leader) || v.Links.Between(id, v.Leader) != Good {
		votes := slices.DeleteFunc(reached, func(other string) bool { return other == v.Leader || v.Voters[other].Last > g.Last })
		g.outvoted = len(votes) < v.quorum()
	}
	return g
}

// commitTime estimates the time that a leader's own delay and the disks of its fastest quorum add to each entry. It
// returns 0 if too few of the given followers, which include the leader, have reported their disks.
func (v View) commitTime(leader string, followers []string) time.Duration {
	var writes []time.Duration
	for _, id := range followers {
		if took := v.Voters[id].LastWrites; took > 0 {
			writes = append(writes, took)
		}
	}
	own := v.Voters[leader]
	if own.LastWrites == 0 || len(writes) < v.quorum() {
		return 0
	}
	slices.Sort(writes)
	return max(own.LastWrites, own.Pace.MaxDelay, writes[v.quorum()-1])
}

func (v View) halted(id string) bool {
	p := v.Voters[id]
	overtakers := v.where(func(other string) bool { return v.Voters[other].Pace.Overtakes(p.Pace) })
	return p.Short && !p.DiskFull || p.Pace.IOHangs() || p.Stalled || len(overtakers) > 0
}

// healthy reports whether a voter would store entries and serve clients under a leader that reaches it. That includes a
// voter that must catch up before it may vote. A silent voter is presumed to be healthy.
func (v View) healthy(id string) bool {
	p := v.Voters[id]
	return !p.Short && !p.Diverged && !p.Ending && !v.halted(id)
}

// inHealthyMajority returns the voters that belong to a majority of healthy voters in which all links are good. Any
// other voter has a fault of its own, so a leader is not replaced for serving that voter badly.
func (v View) inHealthyMajority() []string {
	healthy := v.where(v.healthy)
	return v.where(func(id string) bool {
		return slices.Contains(healthy, id) && v.hasClique(v.neighbors(id, healthy), v.quorum()-1)
	})
}

// hasClique reports whether ids contains size voters that all have good links to each other.
func (v View) hasClique(ids []string, size int) bool {
	for i := 0; size > 0 && i+size <= len(ids); i++ {
		if v.hasClique(v.neighbors(ids[i], ids[i+1:]), size-1) {
			return true
		}
	}
	return size <= 0
}

// neighbors returns the other voters among ids to which id has a good link.
func (v View) neighbors(id string, ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id || v.Links.Between(id, other) != Good })
}

// where returns the IDs of the voters that match, sorted.
func (v View) where(matches func(id string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Voters)), func(id string) bool { return !matches(id) })
}

func (v View) quorum() int { return len(v.Voters)/2 + 1 }
