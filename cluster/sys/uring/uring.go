// Package uring writes files asynchronously. Waiting for the disk in a system call costs several
// context switches, because the Go scheduler hands the P to another thread. With io_uring the
// goroutine waits in the netpoller instead, as it would for a socket. Where io_uring is forbidden, a
// worker thread takes the place of the kernel's.
package uring

import (
	"errors"
	"sync/atomic"
)

// A Queue runs file operations in the background. It is not safe for concurrent use.
type Queue interface {
	// Start submits up to four linked operations; each runs only if the previous one succeeded. It
	// never blocks on the disk. The caller must call Wait before modifying the data, closing the files,
	// or calling Start again.
	Start(ops ...Op)
	// Wait waits for the submitted operations, if any. Any error other than ErrIncomplete is an I/O
	// error.
	Wait() error
	// Close frees the queue. Call Wait first if operations are in flight.
	Close() error
}

// maxOps is the number of operations that one call of Start may submit.
const maxOps = 4

// Op is a write of Data at offset At or, if Data is empty, an fdatasync.
type Op struct {
	FD   uintptr
	Data []byte
	At   int64
}

// ErrIncomplete means that operations were canceled or cut short without an I/O error. The caller
// should retry them with ordinary system calls.
var ErrIncomplete = errors.New("file operations did not complete")

// OpenQueue returns a Ring if possible, and otherwise a worker thread. It returns nil if neither is
// available.
func OpenQueue() Queue {
	if r, err := Open(); err == nil {
		return r
	}
	return OpenWorker()
}

// A Mode selects the kinds of Queue that a process may open.
type Mode int32

// The modes. The default is RingOrWorker.
const (
	RingOrWorker Mode = iota
	WorkerOnly
	NoQueues // for simulated time, which stands still while a goroutine waits for the kernel
)

var mode atomic.Int32

// SetMode sets the Mode for the queues that this process opens from now on.
func SetMode(m Mode) { mode.Store(int32(m)) }
