// Package uring has the kernel write to files while the calling thread goes on (io_uring). A goroutine
// that waits for the disk in a system call costs several context switches: Go's scheduler takes its
// processor away, and wakes another thread for it. Here it waits like one that reads from a socket.
package uring

import (
	"errors"
	"sync/atomic"
)

// Step is a write of Data at a position of a file or, without Data, a fdatasync.
type Step struct {
	FD   uintptr
	Data []byte
	At   int64
}

// ErrUndone says that steps were not done, or only in part, although the disk reported no error. The
// caller should do them again by ordinary system calls.
var ErrUndone = errors.New("io_uring has not done all steps")

var forbidden atomic.Bool

// Allow says whether Open may succeed in this process. At first it may.
func Allow(yes bool) { forbidden.Store(!yes) }
