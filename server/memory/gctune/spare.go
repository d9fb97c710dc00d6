package gctune

import (
	"io/fs"
	"runtime/debug"
)

// spareDivisor leaves most of the machine's available memory to the nodes that may run on it.
const spareDivisor = 8

// Spare returns the memory that a command-line tool may use for speed alone, or 0 if it is unknown.
// The tool may share its cgroup with a full node, so it takes no more than a node leaves in reserve.
// root is the file system's root directory.
func Spare(root fs.FS) int64 {
	group := cgroup{root: root}
	limit, err := group.limit()
	if err != nil {
		return 0
	}
	return min(available(root)/spareDivisor, limit/cgroupReserveDivisor, debug.SetMemoryLimit(-1)/2)
}

// available returns the machine's memory that is free or reclaimable, or 0 if it is unknown.
func available(root fs.FS) int64 {
	text, _ := fs.ReadFile(root, "proc/meminfo")
	return sumFields(string(text), "MemAvailable:") << 10
}
