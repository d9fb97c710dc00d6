package peer

import (
	"math"
	"slices"
	"time"
)

// QuorumLacksSpace reports whether every quorum of running voters includes another voter whose disk is
// nearly full.
func (p *Monitor) QuorumLacksSpace() bool {
	return p.Liveness.blocksQuorum(p.State.OtherVoters(), func(_ string, its Progress) bool { return its.DiskFull })
}

// QuorumRejectsEntries is like QuorumLacksSpace for voters that have no space even for the next entry, or
// that are nearly full and must first install a snapshot.
func (p *Monitor) QuorumRejectsEntries() bool {
	others := p.State.OtherVoters()
	behind := slices.DeleteFunc(slices.Clone(others), func(id string) bool { return !p.Trans.SendsSnapshot(id) })
	return p.Liveness.blocksQuorum(others, func(id string, its Progress) bool {
		return its.LogFull || its.DiskFull && slices.Contains(behind, id)
	})
}

// DeleteAllowance returns the bytes of deletes that enough other voters for a quorum can store.
func (p *Monitor) DeleteAllowance() int64 {
	return p.Liveness.deleteLimit(p.State.OtherVoters()) - p.Disk.Appended()
}

// deleteLimit returns the highest contact.deleteLimit that a quorum of responsive voters reaches.
// Without such a quorum there is no limit, because the entry fails for another reason.
func (l *Liveness) deleteLimit(others []string) int64 {
	var limits []int64
	for _, id := range others {
		if c, recent := l.LastContact(id); recent && c.diskFull {
			limits = append(limits, c.deleteLimit)
		} else if recent {
			limits = append(limits, math.MaxInt64)
		}
	}
	needed := (len(others) + 1) / 2
	if needed == 0 || len(limits) < needed {
		return math.MaxInt64
	}
	slices.Sort(limits)
	return limits[len(limits)-needed]
}

// blocksQuorum reports whether the other voters that are not down could complete a quorum, but not without
// one that matches. A voter that has not been polled yet counts as healthy.
func (l *Liveness) blocksQuorum(others []string, matches func(id string, its Progress) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	up, matching := 0, 0
	for _, id := range others {
		c, ok := l.contacts[id]
		if l.errs[id] != nil && (!ok || time.Since(c.missedAt) >= livenessTTL) {
			continue
		}
		if up++; matches(id, c.progress) {
			matching++
		}
	}
	needed := (len(others) + 1) / 2
	return up >= needed && up-matching < needed
}
