//go:build !linux || !(amd64 || arm64) || race

package uring

// OpenWorker returns nil: this platform has no worker thread, and the race detector cannot instrument one.
func OpenWorker() Queue { return nil }
