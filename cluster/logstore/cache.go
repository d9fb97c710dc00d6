package logstore

import (
	"runtime/debug"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Hard limits of the cache, except that the newest entry is kept whatever its size. A healthy
// follower is at most two requests behind; followers that lag beyond the cache are served from
// disk.
const (
	cacheEntries = 4096
	cacheBytes   = 16 << 20
	// On a small node, the cache takes at most 1/cacheDivisor of the memory limit at startup.
	cacheDivisor = 32
	// cacheSoftBytes is a lower size limit that applies only while the cache has more than
	// cacheMinEntries entries. It is about 100 ms of small writes at peak load.
	cacheMinEntries = 16
	cacheSoftBytes  = 4 << 20
	// Entries older than one to two times cacheAge are dropped until cacheIdleBytes remain.
	cacheAge       = 500 * time.Millisecond
	cacheIdleBytes = 256 << 10
)

// cache holds the newest log entries, which replication and Apply read next.
type cache struct {
	maxBytes int

	mu sync.RWMutex
	// ring holds entries [first, next), each at its index modulo len(ring). Guarded by mu.
	ring        []raft.Log
	first, next uint64
	bytes       int  // memory held by the entries; guarded by mu
	expiring    bool // a call of expire is scheduled; guarded by mu
}

func newCache() *cache {
	return &cache{maxBytes: int(min(cacheBytes, debug.SetMemoryLimit(-1)/cacheDivisor)), ring: make([]raft.Log, cacheEntries)}
}

func (c *cache) get(index uint64, log *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if index < c.first || index >= c.next {
		return false
	}
	*log = *c.at(index)
	return true
}

// add appends entries that are already durable. If they do not directly follow the cached entries,
// the cache is cleared first.
func (c *cache) add(logs []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, log := range logs {
		if log.Index != c.next || c.first == c.next {
			c.clear()
			c.first, c.next = log.Index, log.Index
		}
		if c.next-c.first == cacheEntries {
			c.dropFirst()
		}
		*c.at(log.Index) = *log
		c.next++
		c.bytes += entryBytes(log)
		for c.bytes > c.maxBytes && c.next-c.first > 1 || c.bytes > cacheSoftBytes && c.next-c.first > cacheMinEntries {
			c.dropFirst()
		}
	}
	c.scheduleExpiry()
}

// shrinkable reports whether the cache is too large for an idle node. The newest entry always stays, because an idle
// leader keeps reading it.
func (c *cache) shrinkable() bool { return c.bytes > cacheIdleBytes && c.next-c.first > 1 }

// scheduleExpiry arranges for the current entries to expire. No timer runs while the cache is small.
func (c *cache) scheduleExpiry() {
	if !c.expiring && c.shrinkable() {
		next := c.next
		c.expiring = true
		time.AfterFunc(cacheAge, func() { c.expire(next) })
	}
}

// expire drops entries below the given index.
func (c *cache) expire(below uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.first < below && c.shrinkable() {
		c.dropFirst()
	}
	c.expiring = false
	c.scheduleExpiry()
}

// remove drops entries min through max, and any earlier entries if that would leave a hole.
func (c *cache) remove(min, max uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if max >= c.next && min < c.next { // tail truncation
		for c.next > c.first && c.next > min {
			c.next--
			c.bytes -= entryBytes(c.at(c.next))
			*c.at(c.next) = raft.Log{}
		}
	}
	for c.first < c.next && c.first <= max {
		c.dropFirst()
	}
}

func (c *cache) at(index uint64) *raft.Log { return &c.ring[index%cacheEntries] }

func (c *cache) dropFirst() {
	c.bytes -= entryBytes(c.at(c.first))
	*c.at(c.first) = raft.Log{} // release the data
	c.first++
}

func (c *cache) clear() {
	for c.first < c.next {
		c.dropFirst()
	}
}

func entryBytes(log *raft.Log) int { return cap(log.Data) + cap(log.Extensions) }
