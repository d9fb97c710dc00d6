//go:build !linux

package maxprocs

import "time"

// cpuTime is unsupported, which disables Govern: without io_uring every disk wait holds a P.
func cpuTime() (used time.Duration, ok bool) { return 0, false }
