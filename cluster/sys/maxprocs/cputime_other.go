//go:build !linux

package maxprocs

import "time"

// cpuTime is not known here. Each wait for the disk holds a processor, so one would not be enough.
func cpuTime() (used time.Duration, ok bool) { return 0, false }
