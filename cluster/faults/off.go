//go:build !faults

package faults

import "time"

// Enabled reports whether the binary was built with the faults tag.
const Enabled = false

// On reports whether a fault is enabled.
func On(Switch) bool { return false }

// Now returns the wall clock time.
func Now() time.Time { return time.Now() }

// AwaitDisk returns immediately.
func AwaitDisk() {}

// Breakpoint returns immediately.
func Breakpoint(name, detail string) {}

// Install does nothing.
func Install() {}
