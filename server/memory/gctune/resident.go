package gctune

import (
	"runtime/debug"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Resident returns the memory that the runtime has not returned to the OS.
func Resident() int64 {
	return int64(readMetric("/memory/classes/total:bytes") - readMetric("/memory/classes/heap/released:bytes"))
}

// Release is like Collect, but also returns the free memory to the OS.
func Release() {
	maxprocs.Hold() // the runtime cannot preempt the release
	defer maxprocs.Release()
	debug.FreeOSMemory()
}
