package maxprocs

import (
	"runtime"
	"time"
)

// grace is how long a writer waits for the reads in progress before it overtakes them.
const grace = 5 * time.Millisecond

// A ReadScheduler keeps a P free for writers while long reads run. A goroutine that never blocks
// would otherwise delay each of a write's handoffs by a time slice of 10 ms. It implements
// fsm.ReadScheduler.
type ReadScheduler struct {
	running chan struct{} // semaphore of the long reads
}

// NewReadScheduler returns a scheduler that runs one long read less than there are Ps, but at least
// one. It must be called before Govern.
func NewReadScheduler() *ReadScheduler {
	return &ReadScheduler{running: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)-1))}
}

// BeginLong blocks until a long read may start, and enables all Ps until EndLong.
func (s *ReadScheduler) BeginLong() {
	s.running <- struct{}{}
	Hold()
}

// EndLong ends a long read.
func (s *ReadScheduler) EndLong() {
	Release()
	<-s.running
}

// AfterGrace calls fn after the grace period, unless stop is called first. It then also enables all
// Ps, for the sake of a read that was not expected to take long.
func (s *ReadScheduler) AfterGrace(fn func()) (stop func() bool) {
	return time.AfterFunc(grace, func() {
		fn()
		WillBlock()
	}).Stop
}
