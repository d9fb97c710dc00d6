//go:build (!slowdisk && !faults) || !linux

package faults

// SlowDisk is a no-op without the slowdisk build tag.
func SlowDisk() {}
