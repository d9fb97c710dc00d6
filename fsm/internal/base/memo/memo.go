// Package memo caches the results of expensive reads. It knows nothing of keys or values.
package memo

import "sync"

// Cache memoizes the numeric results of expensive reads (PFCOUNT), keyed by the version of the
// value. Versions are unique only within one keyspace, so each keyspace gets a new cache. It is not
// replicated: a hit or miss affects only speed.
type Cache struct {
	mu    sync.Mutex
	slots []cacheSlot // guarded by mu; allocated by the first Put
}

type cacheSlot struct{ version, n uint64 }

// cacheSlots is the capacity of the cache, a power of two.
const cacheSlots = 1 << 14

// Get implements keyspace.Cache.
func (c *Cache) Get(version uint64) (n uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		return 0, false
	}
	slot := c.slots[slotOf(version)]
	return slot.n, slot.version == version && version != 0
}

// Put implements keyspace.Cache.
func (c *Cache) Put(version, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		c.slots = make([]cacheSlot, cacheSlots)
	}
	c.slots[slotOf(version)] = cacheSlot{version, n}
}

// slotOf maps consecutive versions, which are even, to consecutive slots.
func slotOf(version uint64) uint64 { return version >> 1 % cacheSlots }
