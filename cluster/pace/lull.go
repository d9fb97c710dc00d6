package pace

import "time"

// lullAfter is for how long nothing must have been written. Steady clients write more often.
const lullAfter = 50 * time.Millisecond

// Lull notices when no client writes, so that rests would help nobody. The zero value is ready
// for use by one goroutine.
type Lull struct {
	applied int64
	since   time.Time // when applied was first seen
}

// Lasts says whether a count of what was applied has stood still for a while.
func (l *Lull) Lasts(applied int64, now time.Time) bool {
	if l.since.IsZero() || applied != l.applied {
		l.applied, l.since = applied, now
	}
	return now.Sub(l.since) >= lullAfter
}
