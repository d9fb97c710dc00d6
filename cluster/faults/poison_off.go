//go:build !faults

package faults

// Detonate does nothing in builds without faults.
func Detonate(string) {}
