// Package uring writes files through io_uring. Waiting for the disk in a system call costs several
// context switches, because the Go scheduler hands the P to another thread. With io_uring the
// goroutine parks in the netpoller instead, as it would for a socket.
package uring

import (
	"errors"
	"sync/atomic"
)

// Op is a write of Data at offset At or, if Data is empty, an fdatasync.
type Op struct {
	FD   uintptr
	Data []byte
	At   int64
}

// ErrIncomplete means that operations were canceled or cut short without an I/O error. The caller
// should retry them with ordinary system calls.
var ErrIncomplete = errors.New("io_uring operations did not complete")

var disabled atomic.Bool

// SetEnabled enables or disables io_uring for this process. It is enabled by default.
func SetEnabled(yes bool) { disabled.Store(!yes) }
