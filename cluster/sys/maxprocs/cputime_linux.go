package maxprocs

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// cpuTime returns the process's CPU time. It uses a raw system call to avoid waking sysmon.
func cpuTime() (used time.Duration, ok bool) {
	var t unix.Timespec
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano()), errno == 0
}
