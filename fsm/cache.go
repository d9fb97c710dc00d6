package fsm

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// cache memoizes the numeric results of expensive reads (PFCOUNT), keyed by the version of the
// value. It is not replicated: a hit or miss affects only speed.
type cache struct {
	mu    sync.Mutex
	space *keyspace.Space // guarded by mu; versions are unique only within one keyspace
	slots []cacheSlot     // guarded by mu; allocated by the first Put
}

type cacheSlot struct{ version, n uint64 }

// cacheSlots is the capacity of the cache, a power of two.
const cacheSlots = 1 << 14

// cacheView implements keyspace.Cache for one keyspace.
type cacheView struct {
	cache *cache
	space *keyspace.Space
}

// Get implements keyspace.Cache.
func (c *cacheView) Get(version uint64) (n uint64, ok bool) {
	s := c.cache
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.space != c.space || s.slots == nil {
		return 0, false
	}
	slot := s.slots[slotOf(version)]
	return slot.n, slot.version == version && version != 0
}

// Put implements keyspace.Cache.
func (c *cacheView) Put(version, n uint64) {
	s := c.cache
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.space != c.space || s.slots == nil {
		s.space, s.slots = c.space, make([]cacheSlot, cacheSlots)
	}
	s.slots[slotOf(version)] = cacheSlot{version, n}
}

// clear empties the cache and drops its reference to the keyspace.
func (s *cache) clear() {
	s.mu.Lock()
	s.space, s.slots = nil, nil
	s.mu.Unlock()
}

// slotOf maps consecutive versions, which are even, to consecutive slots.
func slotOf(version uint64) uint64 { return version >> 1 % cacheSlots }
