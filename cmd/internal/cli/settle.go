package cli

import (
	"runtime/debug"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// idleReleaser returns the GC headroom to the OS once the node is idle; the runtime would keep it
// forever. Only a GC cycle arms the timer, so an idle node is not woken repeatedly.
type settler struct {
	quiet     time.Duration
	allocated func() uint64 // total bytes allocated so far
	spare     func() uint64 // bytes that could be released
	free      func()

	mu      sync.Mutex
	timer   *time.Timer // nil unless armed; guarded by mu
	stopped bool        // guarded by mu
}

const (
	// A node is idle if it allocates at most maxIdleAlloc bytes during idlePeriod.
	quietFor = 2 * time.Second
	trickle  = 1 << 20
	// Less than minRelease is not worth a GC cycle. More than maxRelease is left to the background
	// scavenger, because debug.FreeOSMemory cannot be interrupted.
	leastSpare, mostSpare = 8 << 20, 256 << 20
)

func newSettler(quiet time.Duration) *settler {
	return &settler{quiet: quiet, allocated: allocated, spare: spareHeap, free: func() {
		maxprocs.Blocks()
		debug.FreeOSMemory()
	}}
}

// watch arms the timer, unless it is already armed. Memory is released once, when the node becomes
// idle.
func (s *settler) watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil && !s.stopped {
		before := s.allocated()
		s.timer = time.AfterFunc(s.quiet, func() { s.look(before) })
	}
}

// check releases memory if little was allocated since the total was before, and otherwise rearms
// the timer.
func (s *settler) look(before uint64) {
	s.mu.Lock()
	s.timer = nil
	s.mu.Unlock()
	if s.allocated()-before > trickle {
		s.watch()
	} else if n := s.spare(); n >= leastSpare && n <= mostSpare {
		s.free()
	}
}

func (s *settler) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped = true; s.timer != nil {
		s.timer.Stop()
	}
}

// releasableHeap returns the resident heap bytes that are free or were allocated since the last GC
// cycle.
func spareHeap() uint64 {
	resident := usedByObjects() + metric("/memory/classes/heap/free:bytes")
	return resident - min(resident, metric("/gc/heap/live:bytes"))
}
