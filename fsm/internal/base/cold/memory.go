package cold

import (
	"sync"
	"sync/atomic"
)

const (
	// smallRead is the memory that a reader gets without waiting. Its connection's buffers take about as much.
	smallRead = 32 << 10
	// claimBytes is how much may be read between two claims on the Heap.
	claimBytes = 1 << 20
	// claimBackoff applies instead after a refusal, because each one costs a garbage collection.
	claimBackoff = 4 * claimBytes
)

// Heap is the memory of the node; see workmem.Heap.
type Heap interface {
	Claim(n int64) bool
	Unclaim(n int64)
}

// memory bounds the cold values that are in the heap, but not in the cache. Whoever holds a share of a semaphore waits
// only for loading and the disk, and never for the lock of a keyspace. Waiting with that lock, or with a view, is thus safe.
type memory struct {
	loading   semaphore // the bytes that are being read or decoded
	ahead     semaphore // the bytes of the clients' Reads that are being loaded; it keeps the queue of loading short
	users     semaphore // MaxSize for each running read that uses more than smallRead
	unclaimed atomic.Int64
}

func (m *memory) init(cache int64) {
	m.loading.limit, m.ahead.limit, m.users.limit = cache/4, cache/4, cache/2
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

// claim is like Heap.Claim, but gives up the cache before it fails.
func (s *Store) claim(n int64) bool {
	return s.cfg.Heap.Claim(n) || s.cache.clear() && s.cfg.Heap.Claim(n)
}

// semaphore grants shares of a limit in order of arrival. A share above the limit is granted when no other is held.
type semaphore struct {
	limit int64

	mu      sync.Mutex // guards the fields below
	held    int64
	waiters []waiter
}

type waiter struct {
	n       int64
	granted chan struct{}
}

func (s *semaphore) acquire(n int64) {
	s.mu.Lock()
	if len(s.waiters) == 0 && s.take(n) {
		s.mu.Unlock()
		return
	}
	granted := make(chan struct{})
	s.waiters = append(s.waiters, waiter{n, granted})
	s.mu.Unlock()
	<-granted
}

func (s *semaphore) release(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.held -= n; len(s.waiters) > 0 && s.take(s.waiters[0].n); s.waiters = s.waiters[1:] {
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
