package cold

import (
	"sync"
	"sync/atomic"
)

// A Value is a cold value that has been read. It is immutable.
type Value struct {
	Stored []byte

	cache   *cache // nil if the Value is not for the cache
	decode  sync.Once
	decoded any
	extra   atomic.Int64 // the memory of decoded, beyond Stored
}

// Decoded returns the result of the first call's decode, which also returns how much memory it has added.
func (v *Value) Decoded(decode func(stored []byte) (any, int)) any {
	v.decode.Do(func() {
		var size int
		v.decoded, size = decode(v.Stored)
		if v.extra.Store(int64(size)); v.cache != nil {
			v.cache.grow(int64(size))
		}
	})
	return v.decoded
}

func (v *Value) size() int64 {
	const overhead = 160 // the Value and its map entry
	return int64(cap(v.Stored)) + v.extra.Load() + overhead
}

// minCache lets the cache hold the largest value while a command uses it.
const minCache = 8 * MaxSize

// cache holds the values that were read recently, in two generations. When the young one has half of the memory, the
// old one is dropped. That is nearly as good as LRU, and a hit in the young generation writes nothing.
type cache struct {
	limit int64

	mu                 sync.RWMutex
	young, old         map[Ref]*Value // guarded by mu
	youngSize, oldSize int64          // guarded by mu
}

func (c *cache) get(ref Ref) *Value {
	c.mu.RLock()
	v, old := c.young[ref], false
	if v == nil {
		v, old = c.old[ref], true
	}
	c.mu.RUnlock()
	if v != nil && old {
		c.put(ref, v)
	}
	return v
}

func (c *cache) put(ref Ref, v *Value) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.young[ref] != nil {
		return
	}
	if c.old[ref] != nil {
		delete(c.old, ref)
		c.oldSize = max(c.oldSize-v.size(), 0)
	}
	if c.young == nil || c.youngSize >= c.limit/2 {
		c.old, c.oldSize = c.young, c.youngSize
		c.young, c.youngSize = make(map[Ref]*Value, len(c.old)), 0
	}
	c.young[ref] = v
	c.youngSize += v.size()
}

func (c *cache) grow(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.youngSize += bytes
}

func (c *cache) size() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.youngSize + c.oldSize
}
