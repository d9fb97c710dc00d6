package cold

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// smallRead is the memory that a reader gets without waiting. Its connection's buffers take about as much.
	smallRead = 32 << 10
	// claimBytes is how much may be read between two claims on the Heap.
	claimBytes = 1 << 20
	// claimBackoff is how much more may be read after a refused claim, because each refusal costs a garbage
	// collection.
	claimBackoff = 4 * claimBytes
)

// Heap is the memory of the node; see workmem.Heap.
type Heap interface {
	Claim(n int64) bool
	Unclaim(n int64)
}

// memory bounds the cold values that are in the heap, but not in the cache. A holder of loading, ahead or users waits
// only for loading and the disk, never for the lock of a keyspace. So it is safe to acquire these three semaphores
// while holding that lock or a view.
type memory struct {
	loading   semaphore // the bytes that are being read or decoded
	ahead     semaphore // the bytes of the clients' Reads that are being loaded; it keeps the queue of loading short
	users     semaphore // MaxSize for each running read that uses more than smallRead
	held      semaphore // the bytes that the proposers keep in the cache; see Hold.Admit
	unclaimed atomic.Int64
}

func (m *memory) init(cache int64) {
	m.loading.limit, m.ahead.limit, m.users.limit, m.held.limit = cache/4, cache/4, cache/2, cache/2
}

// Reserve waits until n bytes may enter the heap, and calls allocate, which must not use s. All reading and decoding of
// cold values goes through it.
func (s *Store) Reserve(n int, allocate func()) {
	m, size := &s.memory, int64(n)
	if size > smallRead {
		m.loading.acquire(size)
		defer m.loading.release(size)
	}
	if s.cfg.Heap != nil && m.unclaimed.Add(size) >= claimBytes {
		m.unclaimed.Store(0)
		if claim := size + claimBytes; s.claim(claim) {
			defer s.cfg.Heap.Unclaim(claim)
		} else {
			m.unclaimed.Store(-claimBackoff)
		}
	}
	allocate()
}

// HasMemory reports whether the heap has room for n more bytes.
func (s *Store) HasMemory(n int64) bool {
	if s.cfg.Heap == nil {
		return true
	}
	ok := s.claim(n)
	if ok {
		s.cfg.Heap.Unclaim(n)
	}
	return ok
}

// claim is like Heap.Claim, but drops the unpinned cache items and retries before it fails.
func (s *Store) claim(n int64) bool {
	return s.cfg.Heap.Claim(n) || s.cache.clear(false) && s.cfg.Heap.Claim(n)
}

// semaphore grants shares of a limit in order of arrival. A share above the limit is granted when no other is held.
type semaphore struct {
	limit    int64
	progress atomic.Int64 // counts the releases, and whatever else the holders report

	mu      sync.Mutex // guards the fields below
	held    int64
	waiters []waiter
}

type waiter struct {
	n       int64
	granted chan struct{}
}

func (s *semaphore) acquire(n int64) {
	if granted := s.request(n); granted != nil {
		<-granted
	}
}

// acquireUnlessStalled is like acquire, but gives up once there has been no progress for the given time. It reports whether
// it has the share.
func (s *semaphore) acquireUnlessStalled(n int64, timeout time.Duration) bool {
	granted := s.request(n)
	for granted != nil {
		progress := s.progress.Load()
		select {
		case <-granted:
			return true
		case <-time.After(timeout):
			if s.progress.Load() == progress {
				return !s.cancel(granted)
			}
		}
	}
	return true
}

// request takes a share and returns nil, or else returns a channel that is closed once the share is granted.
func (s *semaphore) request(n int64) (granted chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiters) > 0 || !s.take(n) {
		granted = make(chan struct{})
		s.waiters = append(s.waiters, waiter{n, granted})
	}
	return granted
}

// cancel withdraws a request, and reports whether it was still waiting.
func (s *semaphore) cancel(granted chan struct{}) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.waiters)
	s.waiters = slices.DeleteFunc(s.waiters, func(w waiter) bool { return w.granted == granted })
	waiting := len(s.waiters) < before
	s.grant()
	return waiting
}

func (s *semaphore) release(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held -= n
	s.progress.Add(1)
	s.grant()
}

// grant serves the first waiters that fit. The caller holds mu.
func (s *semaphore) grant() {
	for ; len(s.waiters) > 0 && s.take(s.waiters[0].n); s.waiters = s.waiters[1:] {
		close(s.waiters[0].granted)
	}
}

func (s *semaphore) take(n int64) bool {
	fits := s.held == 0 || s.held+n <= s.limit
	if fits {
		s.held += n
	}
	return fits
}
