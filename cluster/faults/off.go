//go:build !faults

package faults

import "time"

// On reports whether a fault is enabled.
func On(Switch) bool { return false }

// Now returns the wall clock time.
func Now() time.Time { return time.Now() }

// AwaitDisk returns immediately.
func AwaitDisk() {}
