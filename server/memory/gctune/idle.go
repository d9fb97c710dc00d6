package gctune

import (
	"sync"
	"time"
)

// idleReleaser returns the GC headroom to the OS once the node is idle; the runtime would keep it
// forever. Only startup and GC cycles arm the timer, so an idle node is not woken repeatedly.
type idleReleaser struct {
	period     time.Duration
	allocated  func() uint64 // total bytes allocated so far
	releasable func() uint64 // bytes that could be released
	free       func()

	mu      sync.Mutex
	timer   *time.Timer // nil unless armed; guarded by mu
	stopped bool        // guarded by mu
}

const (
	// A node is idle if it allocates at most maxIdleAlloc bytes during idlePeriod.
	idlePeriod   = 2 * time.Second
	maxIdleAlloc = 1 << 20
	// minRelease and maxRelease bound the amount of memory that is released. A smaller amount is
	// not worth a GC cycle. A larger amount is left to the background scavenger, because
	// debug.FreeOSMemory cannot be interrupted.
	minRelease, maxRelease = 8 << 20, 256 << 20
)

func newIdleReleaser(period time.Duration) *idleReleaser {
	return &idleReleaser{period: period, allocated: allocated, releasable: releasableHeap, free: func() {
		Collect() // pooled buffers survive one cycle
		Release()
	}}
}

// watch arms the timer, unless it is already armed. Memory is released once, when the node becomes
// idle.
func (s *idleReleaser) watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil && !s.stopped {
		before := s.allocated()
		s.timer = time.AfterFunc(s.period, func() { s.check(before) })
	}
}

// check releases memory if the process has been idle, and otherwise rearms the timer. before is the
// total number of bytes allocated when the timer was armed.
func (s *idleReleaser) check(before uint64) {
	s.mu.Lock()
	s.timer = nil
	s.mu.Unlock()
	if s.allocated()-before > maxIdleAlloc {
		s.watch()
	} else if n := s.releasable(); n >= minRelease && n <= maxRelease {
		s.free()
	}
}

func (s *idleReleaser) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped = true; s.timer != nil {
		s.timer.Stop()
	}
}

// releasableHeap returns the resident heap bytes that are free or were allocated since the last GC
// cycle.
func releasableHeap() uint64 {
	resident := heapObjectBytes() + readMetric("/memory/classes/heap/free:bytes")
	return resident - min(resident, readMetric("/gc/heap/live:bytes"))
}
