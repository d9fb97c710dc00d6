package slowlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// ExplainPeriod is how far back Explain considers requests.
const ExplainPeriod = 5 * time.Minute

// minPercent is the share of the slow requests' time below which a stage is not a cause.
const minPercent = 20

// A Cause is a stage in which slow requests spent much of their time.
type Cause struct {
	Stage   Stage
	Percent int
	Advice  string // names the followers or the command responsible, if known
}

var advice = [NumStages]string{
	Queue:   "Writes waited for earlier log entries, a leader or a CPU. Fix any other cause first, then check CPU load and elections.",
	Forward: "Forwarded writes waited for the leader, the network or this node's disk. Run LATENCY DOCTOR on the leader.",
	Disk:    "Writes waited for this node's disk. Check what else uses it, or move the data directory to a faster disk.",
	Quorum:  "Reads waited for a quorum round, or for earlier writes to be applied. Check the network and the slowest writes.",
	Reply:   "Replies were delayed after the commands had run. Check CPU load, and for clients that read large replies slowly.",
	Other:   "Commands were refused after a wait, or were blocking commands. Check RAFT.STATUS for a leader.",
}

// Explain returns why the requests of the last ExplainPeriod were slow, most important cause first.
// requests must be sorted slowest first. peers describes the followers that the requests' entries
// were committed without.
func Explain(requests []Request, peers []api.PeerTimings, now time.Time) []Cause {
	requests = slices.DeleteFunc(slices.Clone(requests), func(q Request) bool { return now.Sub(q.At) > ExplainPeriod })
	var sums Stages
	var total time.Duration
	for i := range requests {
		for stage, took := range requests[i].Stages {
			sums[stage] += took
			total += took
		}
	}
	var causes []Cause
	for stage := range NumStages {
		c := Cause{Stage: stage, Percent: int(100*float64(sums[stage])/float64(max(total, 1)) + 0.5), Advice: advice[stage]}
		switch {
		case c.Percent < minPercent:
			continue
		case stage == Replication:
			c.Advice = explainFollowers(requests, peers, now)
		case stage == Apply:
			q := slices.MaxFunc(requests, func(a, b Request) int { return cmp.Compare(a.Stages[Apply], b.Stages[Apply]) })
			c.Advice = fmt.Sprintf("Commands were slow to execute, or waited for one that was. The slowest request ran %+q; see SLOWLOG GET.", q.Args[0])
		}
		causes = append(causes, c)
	}
	slices.SortStableFunc(causes, func(a, b Cause) int { return cmp.Compare(b.Percent, a.Percent) })
	return causes
}

// followerSamples holds one follower's times in the requests that waited for replication.
type followerSamples struct {
	acks, roundTrips []time.Duration
	latest           time.Time // when the latest of those requests finished
}

// explainFollowers names the followers that delayed the requests, and for each its disk or its
// network.
func explainFollowers(requests []Request, peers []api.PeerTimings, now time.Time) string {
	var waits []time.Duration
	followers := map[string]followerSamples{}
	for i := range requests {
		q := &requests[i]
		if q.Stages[Replication]*100 < q.Took*minPercent {
			continue
		}
		waits = append(waits, q.Stages[Disk]+q.Stages[Replication])
		for _, f := range q.Followers {
			s := followers[f.ID]
			if f.Took >= 0 {
				s.acks = append(s.acks, f.Took)
			}
			if f.RoundTrip > 0 {
				s.roundTrips = append(s.roundTrips, f.RoundTrip)
			}
			if q.At.After(s.latest) {
				s.latest = q.At
			}
			followers[f.ID] = s
		}
	}
	text := []string{"Writes waited for followers to store them."}
	for _, id := range slices.Sorted(maps.Keys(followers)) {
		s := followers[id]
		ack, known := median(s.acks), len(s.acks) > 0
		if i := slices.IndexFunc(peers, func(p api.PeerTimings) bool { return p.ID == id }); !known && i >= 0 {
			// The latest acknowledgements count only if they are about as recent as the requests.
			recent := peers[i].Ack.Recent
			ack, known = recent.P99, recent.Count > 0 && recent.Age < now.Sub(s.latest)+time.Second
		}
		switch {
		case !known:
			text = append(text, fmt.Sprintf("Follower %s acknowledged nothing; check that it is running and connected.", id))
		case 2*ack >= median(waits):
			text = append(text, blame(id, ack, median(s.roundTrips)))
		}
	}
	return strings.Join(text, " ")
}

// blame attributes a slow acknowledgement to the follower's disk or to the network.
func blame(id string, ack, roundTrip time.Duration) string {
	const precision = 100 * time.Microsecond
	times := fmt.Sprintf("it acknowledges after %v, with a round trip of %v", ack.Round(precision), roundTrip.Round(precision))
	switch {
	case roundTrip == 0:
		return fmt.Sprintf("The disk or network of %s is slow: it acknowledges after %v.", id, ack.Round(precision))
	case 2*roundTrip > ack:
		return fmt.Sprintf("The network to %s is slow: %s.", id, times)
	}
	return fmt.Sprintf("The disk of %s is slow: %s.", id, times)
}

// median sorts samples and returns the middle one, or 0 if there are none.
func median(samples []time.Duration) time.Duration {
	if len(samples) == 0 {
		return 0
	}
	slices.Sort(samples)
	return samples[len(samples)/2]
}
