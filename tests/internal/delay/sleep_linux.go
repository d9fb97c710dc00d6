package delay

import (
	"syscall"
	"time"
)

// sleepUntil blocks its thread, because the timers of an idle Go process are up to a millisecond late.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		spec := syscall.NsecToTimespec(left.Nanoseconds())
		_ = syscall.Nanosleep(&spec, nil) // a signal may interrupt it
	}
}
