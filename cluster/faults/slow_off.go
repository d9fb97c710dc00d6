//go:build !slowdisk || !linux

package faults

// SlowDisk waits for as long as the disk is to be slower than it is: here not at all.
func SlowDisk() {}
