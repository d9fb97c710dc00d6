package gctune

import (
	"runtime/debug"
	"testing"
	"time"
)

// Memory is released only when the node is idle and the amount is within bounds. No timer remains
// afterwards.
func TestIdleReleaserWaitsForIdle(t *testing.T) {
	for _, tt := range []struct {
		name             string
		allocated, spare uint64
		frees, watches   bool
	}{
		{"busy", maxIdleAlloc + 1, minRelease, false, true},
		{"idle", maxIdleAlloc, minRelease, true, false},
		{"settled", 0, minRelease - 1, false, false},
		{"too much for one step", 0, maxRelease + 1, false, false},
	} {
		freed := false
		s := &idleReleaser{
			period:     time.Hour,
			allocated:  func() uint64 { return tt.allocated },
			releasable: func() uint64 { return tt.spare },
			free:       func() { freed = true },
		}
		s.check(0)
		if watches := s.timer != nil; freed != tt.frees || watches != tt.watches {
			t.Errorf("%s: released = %v, rearmed = %v", tt.name, freed, watches)
		}
		s.stop()
	}
}

// This test uses the real runtime metrics.
func TestIdleReleaserFreesGarbage(t *testing.T) {
	s, left := newIdleReleaser(time.Millisecond), make(chan uint64, 1)
	defer s.stop()
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // keep the runtime from collecting the garbage first
	free := s.free
	s.free = func() { free(); left <- releasableHeap() }
	free()
	dropped = make([]byte, 4*minRelease)
	dropped = nil
	s.watch()
	select {
	case n := <-left:
		if n >= minRelease {
			t.Errorf("%d bytes are still releasable", n)
		}
	case <-time.After(time.Minute):
		t.Errorf("%d bytes were not released", releasableHeap())
	}
}

// A process that never fills its headroom has no GC cycle.
func TestStartupGarbageIsReleased(t *testing.T) {
	debug.FreeOSMemory()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	dropped = make([]byte, 2*minRelease)
	dropped = nil
	defer Start(nil)()
	forced := func() uint64 { return readMetric("/gc/cycles/forced:gc-cycles") }
	for before, end := forced(), time.Now().Add(time.Minute); forced() == before; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d bytes were not released", releasableHeap())
		}
	}
}
