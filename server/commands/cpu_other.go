//go:build !unix

package commands

import "time"

// CPUTime returns zero: CPU time is not available on this platform.
func CPUTime() (system, user time.Duration) { return 0, 0 }
