//go:build !linux

package clock

import "time"

// SinceBoot returns a monotonic clock.
func SinceBoot() func() time.Duration { return Monotonic() }
