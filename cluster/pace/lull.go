package pace

import "time"

// quietPeriod is how long writes must pause to count as stopped. Steady clients write more often.
const lullAfter = 50 * time.Millisecond

// quietDetector detects that clients have stopped writing, which makes throttling pointless. The
// zero value is ready for use by one goroutine.
type Lull struct {
	applied int64
	since   time.Time // when applied last changed
}

// quiet reports whether applied has been unchanged for quietPeriod.
func (l *Lull) Lasts(applied int64, now time.Time) bool {
	if l.since.IsZero() || applied != l.applied {
		l.applied, l.since = applied, now
	}
	return now.Sub(l.since) >= lullAfter
}
