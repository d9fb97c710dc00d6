package peer

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// recentTrips holds the durations of a member's latest polls, newest first. Missing ones are 0.
type recentTrips [3]time.Duration

func (t recentTrips) with(trip time.Duration) recentTrips {
	if trip == 0 {
		return t
	}
	return recentTrips{trip, t[0], t[1]}
}

// fastest ignores the polls that a busy CPU has delayed, and still follows a lasting change within a few polls.
func (t recentTrips) fastest() time.Duration {
	best := t[0]
	for _, trip := range t[1:] {
		if trip > 0 {
			best = min(best, trip)
		}
	}
	return best
}

// distance returns a new estimate of the round trip without queueing delays. The estimate rises only if the two fastest
// polls agree: congestion delays each poll differently, and must not be mistaken for distance. The slowest poll is
// ignored, because it may have waited behind another message.
func (t recentTrips) distance(previous time.Duration) time.Duration {
	best := t.fastest()
	if slices.Sort(t[:]); previous == 0 || best < previous || t[0] > 0 && t[1] <= best*11/10 {
		return best
	}
	return previous
}

// Latency returns a member's current round trip and the duration of its disk writes. Either is 0 if it is unknown.
func (l *Liveness) Latency(id string) (roundTrip, write time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	info := l.info[id]
	return info.trips.fastest(), info.writeTime
}

// ElectionRoundTrip returns the round trip that this node's election timeouts must allow for: to the leader or to
// the nearest quorum of responsive voters, whichever is longer. A follower without a leader has usually just voted, and
// must wait for the winner, however distant it is.
func (p *Monitor) ElectionRoundTrip() (longest time.Duration) {
	if now, known := p.State.LeaderTerm(); known {
		longest, _ = p.Liveness.Latency(now.Leader)
	} else if r := p.State.Raft.Load(); r != nil && r.State() == raft.Follower {
		longest = p.Farthest()
	}
	return max(longest, p.RecentQuorumRoundTrip())
}

// RecentQuorumRoundTrip is like QuorumRoundTrip, but follows a change within a few polls. Without a quorum, the
// farthest responsive voter counts.
func (p *Monitor) RecentQuorumRoundTrip() time.Duration {
	others := p.State.OtherVoters()
	var trips []time.Duration
	for _, id := range others {
		if trip, _ := p.Liveness.Latency(id); p.Liveness.MayBeAlive(id) {
			trips = append(trips, trip)
		}
	}
	if len(trips) == 0 {
		return 0
	}
	slices.Sort(trips)
	return trips[min((len(others)+1)/2, len(trips))-1]
}

// Distance returns the round trip to a member without the time spent in queues, or 0 if it is unknown.
func (l *Liveness) Distance(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.info[id].distance
}

// ReplicationRoundTrip returns the round trip that the window of replication to a member must cover, or 0 if it is
// unknown. RoundTrip alone would take minutes to follow a longer route, and the member would fall behind meanwhile.
func (l *Liveness) ReplicationRoundTrip(id string) time.Duration {
	const clearDistance = 5 * time.Millisecond // a busy CPU can cause a shorter one
	l.mu.Lock()
	defer l.mu.Unlock()
	if distance := l.info[id].distance; distance > clearDistance {
		return distance
	}
	return l.info[id].roundTrip
}

// Farthest returns the greatest distance to a responsive voter.
func (p *Monitor) Farthest() (longest time.Duration) {
	for _, id := range p.State.OtherVoters() {
		if p.Liveness.MayBeAlive(id) {
			longest = max(longest, p.Liveness.Distance(id))
		}
	}
	return longest
}
