package cli

import (
	"runtime/debug"
	"testing"
	"time"
)

// Memory is released only when the node is idle and the amount is within bounds. No timer remains
// afterwards.
func TestSettlerWaitsForRest(t *testing.T) {
	for _, tt := range []struct {
		name             string
		allocated, spare uint64
		frees, watches   bool
	}{
		{"busy", trickle + 1, leastSpare, false, true},
		{"at rest", trickle, leastSpare, true, false},
		{"settled", 0, leastSpare - 1, false, false},
		{"too much for one step", 0, mostSpare + 1, false, false},
	} {
		freed := false
		s := &settler{
			quiet:     time.Hour,
			allocated: func() uint64 { return tt.allocated },
			spare:     func() uint64 { return tt.spare },
			free:      func() { freed = true },
		}
		s.look(0)
		if watches := s.timer != nil; freed != tt.frees || watches != tt.watches {
			t.Errorf("%s: frees %v, watches on %v", tt.name, freed, watches)
		}
		s.stop()
	}
}

// This test uses the real runtime metrics.
func TestSettlerGivesGarbageBack(t *testing.T) {
	s, left := newSettler(time.Millisecond), make(chan uint64, 1)
	defer s.stop()
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // keep the runtime from collecting the garbage first
	free := s.free
	s.free = func() { free(); left <- spareHeap() }
	free()
	dropped = make([]byte, 4*leastSpare)
	dropped = nil
	s.watch()
	select {
	case n := <-left:
		if n >= leastSpare {
			t.Errorf("%d bytes are still spare", n)
		}
	case <-time.After(time.Minute):
		t.Errorf("%d spare bytes are not given back", spareHeap())
	}
}
