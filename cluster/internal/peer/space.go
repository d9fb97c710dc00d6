package peer

import (
	"math"
	"slices"
	"time"
)

// QuorumLacksSpace reports whether every quorum includes another voter whose disk is nearly full.
func (p *Monitor) QuorumLacksSpace() bool {
	others := p.State.OtherVoters()
	return p.Liveness.countFull(others) > len(others)/2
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

func (l *Liveness) countFull(ids []string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if c := l.contacts[id]; c.diskFull && time.Since(c.at) < livenessTTL {
			n++
		}
	}
	return n
}
