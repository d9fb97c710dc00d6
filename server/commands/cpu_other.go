//go:build !unix

package commands

import "time"

// cpuTime returns zero: CPU time is not available on this platform.
func cpuTime() (system, user time.Duration) { return 0, 0 }
