package cold

import (
	"sync"
	"sync/atomic"
)

const (
	// minCache lets the cache hold the largest value while a command uses it.
	minCache = 8 * MaxSize
	// itemOverhead is the memory of an item and its map entry.
	itemOverhead = 160
	// maxUses is how many rounds of eviction an item survives after its last use, if it was used often.
	maxUses = 3
)

// key names one form of the bytes at a Ref.
type key struct {
	ref  Ref
	form Form
}

// item is an entry of the cache. Its key, value and size are immutable.
type item struct {
	key   key
	value any
	size  int64
	uses  atomic.Int32 // number of recent uses, up to maxUses

	// These are guarded by cache.mu.
	pins         int
	older, newer *item // nil once it has left the cache
}

// use notes that a command needs the item.
func (it *item) use() {
	if uses := it.uses.Load(); uses < maxUses {
		it.uses.Store(uses + 1)
	}
}

// cache holds the values that were read recently, in the form that commands use. It evicts by the CLOCK algorithm, so a
// hit takes no exclusive lock.
type cache struct {
	// size and limit change under mu. evicted only grows.
	size, limit, evicted atomic.Int64

	mu      sync.RWMutex // guards the fields below
	items   map[key]*item
	ring    item // sentinel of the circular list; ring.newer is the oldest item
	pinned  int64
	loading map[key]chan struct{} // closed when the load ends
}

func (c *cache) init(limit int64) {
	c.limit.Store(limit)
	c.items, c.loading = make(map[key]*item), make(map[key]chan struct{})
	c.ring.older, c.ring.newer = &c.ring, &c.ring
}

func (c *cache) get(k key) *item {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.items[k]
}

// put adds an item, unless the cache has one with the same key. It returns the item that the cache has.
func (c *cache) put(it *item) *item {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was := c.items[it.key]; was != nil {
		return was
	}
	c.evicted.Add(c.shrink(c.limit.Load() - it.size))
	c.items[it.key] = it
	c.size.Add(it.size)
	c.link(it)
	return it
}

// link makes an item the newest. The caller holds mu.
func (c *cache) link(it *item) {
	it.older, it.newer = c.ring.older, &c.ring
	it.older.newer, c.ring.older = it, it
}

func (it *item) unlink() {
	it.older.newer, it.newer.older = it.newer, it.older
	it.older, it.newer = nil, nil
}

// drop removes an item. The caller holds mu.
func (c *cache) drop(it *item) {
	it.unlink()
	delete(c.items, it.key)
	c.size.Add(-it.size)
}

// shrink evicts items that are not pinned until the cache has at most the given size, and returns their bytes. The caller
// holds mu.
func (c *cache) shrink(size int64) (evicted int64) {
	for turns := (maxUses + 1) * len(c.items); c.size.Load() > size && turns > 0 && len(c.items) > 0; turns-- {
		it := c.ring.newer
		if uses := it.uses.Load(); uses > 0 || it.pins > 0 {
			it.uses.Store(max(uses-1, 0))
			it.unlink()
			c.link(it)
			continue
		}
		c.drop(it)
		evicted += it.size
	}
	return evicted
}

// setLimit is cheap unless the cache exceeds the new limit.
func (c *cache) setLimit(limit int64) {
	if c.limit.Store(limit); c.size.Load() > limit {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.shrink(limit)
	}
}

func (c *cache) remove(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if it := c.items[k]; it != nil {
		c.drop(it)
	}
}

// pin protects an item from eviction, unless the pinned items would exceed limit. It reports whether it did.
func (c *cache) pin(it *item, limit int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if it.pins == 0 {
		if c.pinned+it.size > limit {
			return false
		}
		c.pinned += it.size
	}
	it.pins++
	return true
}

func (c *cache) unpin(items []*item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, it := range items {
		if it.pins--; it.pins == 0 {
			c.pinned -= it.size
		}
	}
}

// beginLoad makes the caller the only one that loads k, and returns the function that ends that. If another load is in
// progress, beginLoad waits for its end instead, and returns nil.
func (c *cache) beginLoad(k key) (end func()) {
	c.mu.Lock()
	done, busy := c.loading[k]
	if !busy {
		done = make(chan struct{})
		c.loading[k] = done
	}
	if c.mu.Unlock(); busy {
		<-done
		return nil
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.loading, k)
		close(done)
	}
}

// clear drops all items, the pinned ones only if asked to, and reports whether there were any.
func (c *cache) clear(pinned bool) (dropped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := make(map[key]*item) // a map does not shrink
	for k, it := range c.items {
		if it.pins > 0 && !pinned {
			kept[k] = it
		} else {
			c.drop(it)
			dropped = true
		}
	}
	c.items = kept
	return dropped
}
