package proc

import "time"

// clockTolerance exceeds the amount by which a node lets its timestamps drift from a system clock that is being adjusted.
const clockTolerance = 20 * time.Millisecond

var started = time.Now()

// Moment returns a time for --until that separates the writes before the call from those after it.
func Moment() string {
	time.Sleep(clockTolerance)
	defer time.Sleep(clockTolerance)
	return time.Now().Format(time.RFC3339Nano)
}

// SameExpiry reports whether two replies of PEXPIRETIME for a relative TTL agree. They must be equal, unless the system
// clock was adjusted during the tests, which moves such expiry times.
func SameExpiry(a, b int64) bool {
	now := time.Now()
	adjusted := (now.Round(0).Sub(started.Round(0)) - now.Sub(started)).Abs()
	return a == b || adjusted > time.Millisecond && (time.Duration(a-b)*time.Millisecond).Abs() <= adjusted+clockTolerance
}
