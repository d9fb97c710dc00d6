//go:build !linux

package clock

import "time"

// SinceBoot returns a clock that does not depend on the wall clock.
func SinceBoot() func() time.Duration { return Monotonic() }
