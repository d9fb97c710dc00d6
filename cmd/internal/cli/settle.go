package cli

import (
	"runtime/debug"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// settler gives the collector's headroom back to the system when the writes have ended. The
// runtime would keep it for ever. Only a collection sets its timer, so it does not wake a node that
// has settled.
type settler struct {
	quiet     time.Duration
	allocated func() uint64 // since the start
	spare     func() uint64 // what could be given back
	free      func()

	mu      sync.Mutex
	timer   *time.Timer // nil while it does not watch; guarded by mu
	stopped bool        // guarded by mu
}

const (
	// A node is at rest if it has allocated at most trickle bytes in the time quietFor.
	quietFor = 2 * time.Second
	trickle  = 1 << 20
	// Less than leastSpare is not worth a collection. More than mostSpare is left to the runtime,
	// which gives it back in small steps: nothing can interrupt debug.FreeOSMemory.
	leastSpare, mostSpare = 8 << 20, 256 << 20
)

func newSettler(quiet time.Duration) *settler {
	return &settler{quiet: quiet, allocated: allocated, spare: spareHeap, free: func() {
		maxprocs.Blocks()
		debug.FreeOSMemory()
	}}
}

// watch waits in the background until the node is at rest, and then gives memory back once.
func (s *settler) watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil && !s.stopped {
		before := s.allocated()
		s.timer = time.AfterFunc(s.quiet, func() { s.look(before) })
	}
}

// look decides by what was allocated since the count was before.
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

// spareHeap is how much of the heap is resident but free, or was allocated since the last collection.
func spareHeap() uint64 {
	resident := usedByObjects() + metric("/memory/classes/heap/free:bytes")
	return resident - min(resident, metric("/gc/heap/live:bytes"))
}
