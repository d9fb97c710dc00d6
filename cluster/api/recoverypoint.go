package api

import (
	"math"
	"time"
)

// RecoveryPoint bounds what a learner would lose if the voters were lost: every write that was
// acknowledged more than Age ago is on its disk.
type RecoveryPoint struct {
	// Known is false if there is no such bound, as before the learner has caught up for the first time.
	Known bool
	Age   time.Duration
}

// Seconds returns Age in seconds, rounded up to milliseconds, or +Inf if it is unknown.
func (p RecoveryPoint) Seconds() float64 {
	if !p.Known {
		return math.Inf(1)
	}
	return float64((p.Age + time.Millisecond - 1).Milliseconds()) / 1000
}

// Optional is like Seconds, but returns nil if the recovery point is unknown.
func (p RecoveryPoint) Optional() *float64 {
	if !p.Known {
		return nil
	}
	return new(p.Seconds())
}
