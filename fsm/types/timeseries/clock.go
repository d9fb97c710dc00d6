package timeseries

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Limits on the times for *, in milliseconds. Changing them requires a new cluster version.
const (
	maxBackdating = 10_000 // how much older than its log entry a sample may be
	minLead       = 10     // how far a series may run ahead of the clock, plus the time that the command has waited
	maxLead       = 1000   // caps minLead plus that waiting time
)

// sampleClock describes the last command that appended a sample with the timestamp *. See DESIGN.md.
type sampleClock struct {
	arrived int64  // when the command arrived, on the wall clock of its node
	paced   int64  // the sample's time in log time, which no correction of the wall clock moves
	unit    uint32 // the low bits of keyspace.Arrival.Unit
	newest  bool   // no sample with an explicit timestamp has been appended since
}

// now returns the timestamp for a sample that is added with *. It also returns the new value of s.clock, which the
// caller sets if it appends the sample.
func (s *Series) now(v *keyspace.View) (int64, sampleClock) {
	if v.ClusterVersion < feature.Series810 || v.Imported || v.Arrival == nil {
		return v.Wall(), sampleClock{}
	}
	arrived, lead := v.Wall(), int64(0)
	if v.Arrival.Time > 0 {
		arrived, lead = v.Arrival.Time, minLead
	}
	age := min(max(v.Wall()-arrived, 0), maxBackdating)
	time, next := v.Wall()-age, sampleClock{arrived, v.Now() - age, uint32(v.Arrival.Unit), true}
	// The newest sample has an explicit timestamp in the future. As in Redis, * is not raised above that timestamp.
	if s.count == 0 || s.head.Last > v.Wall() && !s.clock.newest {
		return time, next
	}
	last, c := s.head.Last, s.clock
	next.paced = max(next.paced, c.paced+1)
	sameUnit := arrived == c.arrived && next.unit == c.unit
	crowded := arrived <= c.arrived && next.paced > v.Now()+min(lead+age, maxLead)
	if (sameUnit || crowded) && last >= time || last == math.MaxInt64 {
		return last, c
	}
	return max(time, last+1), next
}
