package logstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// The limits of the cache. Only the newest entry may be larger by itself. A follower that
// keeps up is at most two requests behind. Followers that are further behind than the cache
// reaches are served from disk.
const (
	cacheEntries = 4096
	cacheBytes   = 16 << 20
	// Only a few large entries may take that much. More than cacheFew take at most
	// cacheUsual, which is a tenth of a second of the heaviest load of small writes.
	cacheFew   = 16
	cacheUsual = 4 << 20
)

// cache keeps the newest entries of the log in memory, because replication and Apply read
// them next.
type cache struct {
	mu sync.RWMutex
	// ring holds the entries of the indexes [first, next), each at index modulo
	// its length. guarded by mu
	ring        []raft.Log
	first, next uint64
	bytes       int // memory that the entries use; guarded by mu
}

func newCache() *cache { return &cache{ring: make([]raft.Log, cacheEntries)} }

func (c *cache) get(index uint64, log *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if index < c.first || index >= c.next {
		return false
	}
	*log = *c.at(index)
	return true
}

// add appends entries, which must be on disk. If they do not follow the last one, the
// cache drops what it had.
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
		for c.bytes > cacheBytes && c.next-c.first > 1 || c.bytes > cacheUsual && c.next-c.first > cacheFew {
			c.dropFirst()
		}
	}
}

// remove drops the entries from min to max. If that would leave a hole, it also drops
// those before it.
func (c *cache) remove(min, max uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if max >= c.next && min < c.next { // the tail is removed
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
	*c.at(c.first) = raft.Log{} // so that its data can be freed
	c.first++
}

func (c *cache) clear() {
	for c.first < c.next {
		c.dropFirst()
	}
}

func entryBytes(log *raft.Log) int { return cap(log.Data) + cap(log.Extensions) }
