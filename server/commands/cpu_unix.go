//go:build unix

package commands

import (
	"syscall"
	"time"
)

// CPUTime returns the CPU time consumed by the process.
func CPUTime() (system, user time.Duration) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0, 0
	}
	return time.Duration(u.Stime.Nano()), time.Duration(u.Utime.Nano())
}
