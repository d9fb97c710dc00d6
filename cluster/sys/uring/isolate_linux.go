package uring

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// openRings lists the rings whose shared memory is mapped.
var openRings struct {
	sync.Mutex
	all []*Ring
}

// Isolate runs fn on a thread that has no ring operations in flight, and waits for it. Use it to
// access any file system that could stall independently of the log's disk. fn must not use a Ring.
//
// Linux completes a direct write as task work on the submitting thread (io_complete_rw in
// io_uring/rw.c, io_req_normal_work_add in io_uring/tw.c), and Go runs other goroutines on that
// thread in the meantime. If such a goroutine sleeps uninterruptibly in a file system, the
// completion is delayed until it wakes.
func Isolate(fn func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if !hasOpsInFlight(unix.Gettid()) {
		fn()
		return
	}
	// This goroutine holds the thread while waiting, so the new goroutine gets a different thread.
	// The wait is interruptible, so task work still runs.
	done := make(chan struct{})
	go func() {
		defer close(done)
		Isolate(fn)
	}()
	<-done
}

// hasOpsInFlight reports whether a thread has submitted operations that have not completed.
func hasOpsInFlight(thread int) bool {
	openRings.Lock()
	defer openRings.Unlock()
	return slices.ContainsFunc(openRings.all, func(r *Ring) bool {
		// Each submission yields exactly one completion.
		return r.submitter.Load() == int64(thread) && atomic.LoadUint32(r.sqHead) != atomic.LoadUint32(r.cqTail)
	})
}

func register(r *Ring) {
	openRings.Lock()
	defer openRings.Unlock()
	openRings.all = append(openRings.all, r)
}

func unregister(r *Ring) {
	openRings.Lock()
	defer openRings.Unlock()
	openRings.all = slices.DeleteFunc(openRings.all, func(other *Ring) bool { return other == r })
}
