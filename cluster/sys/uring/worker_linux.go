//go:build (amd64 || arm64) && !race

package uring

import (
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The states of a worker.
const (
	idle uint32 = iota
	busy
	closed
)

// Operations from linux/futex.h, with FUTEX_PRIVATE_FLAG.
const futexWait, futexWake = 128, 129

// A worker is a Queue that makes ordinary system calls on a thread of its own. To the Go scheduler,
// the thread's whole life is one system call. It never takes or releases a P, which would wake another
// thread and sysmon for each operation.
type worker struct {
	state   uint32 // atomic; the thread sleeps on this futex while it is idle
	awaited uint32 // atomic; 1 if the thread must signal the eventfd when it becomes idle

	// The thread owns these fields while the state is busy.
	ops   [maxOps]Op
	count int
	errno syscall.Errno
	short bool // a write was cut short

	event    *os.File // an eventfd; it is never read, because the netpoller reports every write
	eventFD  uintptr
	raw      syscall.RawConn
	idleFunc func(uintptr) bool // w.isIdle, cached to avoid an allocation per Wait
	exited   chan struct{}
}

// OpenWorker starts a worker thread. It returns nil if the Mode or the system does not allow that.
func OpenWorker() Queue {
	if Mode(mode.Load()) == NoQueues {
		return nil
	}
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil
	}
	w := &worker{event: os.NewFile(uintptr(fd), "eventfd"), eventFD: uintptr(fd), exited: make(chan struct{})}
	// A file supports deadlines only if the netpoller has accepted it.
	if w.raw, err = w.event.SyscallConn(); err != nil || w.event.SetReadDeadline(time.Time{}) != nil {
		w.event.Close()
		return nil
	}
	w.idleFunc = w.isIdle
	go func() {
		defer close(w.exited)
		w.serve()
	}()
	return w
}

// Start implements Queue.
func (w *worker) Start(ops ...Op) {
	w.count = copy(w.ops[:len(ops)], ops)
	w.wake(busy)
}

// Wait implements Queue.
func (w *worker) Wait() (err error) {
	if !w.isIdle(0) {
		atomic.StoreUint32(&w.awaited, 1)
		if err := w.raw.Read(w.idleFunc); err != nil { // only after Close
			return err
		}
		atomic.StoreUint32(&w.awaited, 0)
	}
	if w.errno != 0 {
		err = w.errno
	} else if w.short {
		err = ErrIncomplete
	}
	w.ops, w.errno, w.short = [maxOps]Op{}, 0, false
	return err
}

// Close implements Queue.
func (w *worker) Close() error {
	_ = w.Wait() // the thread would overwrite the state
	w.wake(closed)
	<-w.exited
	return w.event.Close()
}

func (w *worker) isIdle(uintptr) bool { return atomic.LoadUint32(&w.state) == idle }

func (w *worker) wake(state uint32) {
	atomic.StoreUint32(&w.state, state)
	_, _, _ = syscall.RawSyscall6(syscall.SYS_FUTEX, uintptr(unsafe.Pointer(&w.state)), futexWake, 1, 0, 0, 0)
}

// serve is the thread's loop. It runs without a P between the two runtime calls, so neither it nor its
// callees may allocate, store a pointer or grow the stack.
//
//go:nosplit
func (w *worker) serve() {
	one := uint64(1)
	entersyscallblock()
	for state := idle; state != closed; state = atomic.LoadUint32(&w.state) {
		if state == idle { // returns at once if the state has changed
			_, _, _ = syscall.RawSyscall6(syscall.SYS_FUTEX, uintptr(unsafe.Pointer(&w.state)), futexWait, uintptr(idle), 0, 0, 0)
			continue
		}
		w.runOps()
		atomic.StoreUint32(&w.state, idle)
		if atomic.LoadUint32(&w.awaited) != 0 {
			_, _, _ = syscall.RawSyscall6(syscall.SYS_WRITE, w.eventFD, uintptr(unsafe.Pointer(&one)), unsafe.Sizeof(one), 0, 0, 0)
		}
	}
	exitsyscall()
}

// runOps runs the operations in order, until one fails.
//
//go:nosplit
func (w *worker) runOps() {
	for i := 0; i < w.count && w.errno == 0 && !w.short; {
		op, call := &w.ops[i], uintptr(syscall.SYS_PWRITE64)
		if len(op.Data) == 0 {
			call = syscall.SYS_FDATASYNC
		}
		n, _, errno := syscall.RawSyscall6(call, op.FD, uintptr(unsafe.Pointer(unsafe.SliceData(op.Data))), uintptr(len(op.Data)), uintptr(op.At), 0, 0)
		if errno != syscall.EINTR {
			w.errno, w.short = errno, int(n) != len(op.Data)
			i++
		}
	}
}

// The runtime keeps these two functions available to other packages; see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
