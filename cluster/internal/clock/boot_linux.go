package clock

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// SinceBoot returns a clock that does not depend on the wall clock, and that continues
// while the machine is suspended. Go's own monotonic clock stops then, but keys on a
// laptop must expire even if its lid is closed.
func SinceBoot() func() time.Duration {
	return awakeOrNot(Monotonic(), func() time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
			panic(err) // cannot happen: every Linux that Go supports has this clock
		}
		return time.Duration(t.Nano())
	})
}

// awakeOrNot adds the time that the machine was suspended to a clock that starts at 0.
// Reading the boot clock takes a system call, so this happens at most ten times a second.
// It must be read first, because a pause between the two readings would look like sleep.
func awakeOrNot(mono, boot func() time.Duration) func() time.Duration {
	const seldom = 100 * time.Millisecond
	start := boot()
	var slept, asked atomic.Int64 // nanoseconds
	return func() time.Duration {
		t := mono()
		if t-time.Duration(asked.Load()) > seldom {
			since := boot() - start
			t = mono()
			asked.Store(int64(t))
			raise(&slept, int64(since-t))
		}
		return t + time.Duration(slept.Load())
	}
}

// raise sets v to at least x.
func raise(v *atomic.Int64, x int64) {
	for old := v.Load(); old < x && !v.CompareAndSwap(old, x); old = v.Load() {
	}
}
