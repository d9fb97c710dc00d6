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

// Isolate runs fn on a thread that no ring depends on, and waits for it. Use it for every call to a
// file system that may stall while the log's disk is healthy. fn must not use a Ring.
//
// Linux completes a direct write as task work of the thread that submitted it (io_complete_rw in
// io_uring/rw.c, io_req_normal_work_add in io_uring/tw.c), and Go runs other goroutines on that
// thread meanwhile. If one of them sleeps uninterruptibly in a file system, the result of the write
// does not arrive until it wakes.
func Isolate(fn func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if !hasStepsInFlight(unix.Gettid()) {
		fn()
		return
	}
	// This goroutine keeps the thread while it waits, so the new one gets another. The wait is
	// interruptible, so the thread still runs its task work.
	done := make(chan struct{})
	go func() {
		defer close(done)
		Isolate(fn)
	}()
	<-done
}

// hasStepsInFlight reports whether a thread has submitted steps that the kernel has not completed.
func hasStepsInFlight(thread int) bool {
	openRings.Lock()
	defer openRings.Unlock()
	return slices.ContainsFunc(openRings.all, func(r *Ring) bool {
		// Each step that the kernel takes yields exactly one result.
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
