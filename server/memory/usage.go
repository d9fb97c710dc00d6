package memory

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// unexplainedDelay outlasts the replay of a node that has restarted or joined, whose log entries are memory of
// unknown origin.
const unexplainedDelay = time.Minute

// baseOverhead is set aside for the log cache, buffers and other small users of the heap.
const baseOverhead = 12 << 20

// A cache leaves objectHeadroom bytes for garbage per Sample.Objects, up to a fraction of its memory.
const objectHeadroom, maxHeadroomDivisor = 96, 8

// Holders is the memory that the node's components account for, in bytes.
type Holders struct {
	Clients     int64 // connection buffers
	Backlog     int64 // the replication backlog, including changes kept for slow readers
	BacklogSize int64 // its configured size
	Search      int64 // search indexes
	Definitions int64 // scripts, libraries and the search catalog
	AccessStats int64 // for eviction and OBJECT IDLETIME
	ColdCache   int64 // cold values that were read recently
	// SpillBlocked is set if the data in memory cannot go cold for lack of disk space.
	SpillBlocked bool
	// SearchPending is what the indexes will grow by for the keys that await indexing, as in a rebuild.
	SearchPending int64
	// AccessStatsPerKey is what the eviction policy needs AccessStats to grow to.
	AccessStatsPerKey int64
}

// footprint estimates the keyspace's memory at the given size.
func (b *HeapWatcher) footprint(data int64) int64 {
	return b.sample.footprintAt(data, b.percent(cachePercent))
}

// fixed returns the memory besides the keyspace that does not go away when clients leave and snapshots end.
func (b *HeapWatcher) fixed() int64 {
	h := b.holders
	return baseOverhead + b.heap.Runtime - b.heap.Stacks + min(h.Backlog, h.BacklogSize) + h.AccessStats + h.Search + h.ColdCache + b.reserved() + h.Definitions
}

// reserved returns the part of fixed that is kept free for the backlog, access statistics and search indexes to grow into.
func (b *HeapWatcher) reserved() int64 {
	h := b.holders
	return backlogGrowth(h.Backlog, h.BacklogSize, b.cfg.Usable) + max(b.sample.Keys*h.AccessStatsPerKey-h.AccessStats, 0) + h.SearchPending
}

// backlogGrowth returns the memory to keep free for a backlog that has not reached its configured size. Every write
// adds to the backlog, even on a full node. At most a quarter of the usable memory is set aside in advance, so that an
// oversized backlog leaves memory for data.
func backlogGrowth(used, size, usable int64) int64 { return max(min(size, usable/4)-used, 0) }

// dataMemory returns the largest footprint that the node can hold and load.
func (b *HeapWatcher) dataMemory() int64 {
	return max(b.percent(fullPercent)-b.fixed(), b.percent(minDataPercent))
}

// searchMemory returns the most that search indexes may take. Writes are rejected well before that.
func (b *HeapWatcher) searchMemory() int64 {
	return max(b.percent(criticalPercent)-b.fixed()+b.holders.Search+b.holders.SearchPending-b.footprint(b.data), b.percent(marginPercent))
}

// searchCapacity does not depend on this node's heap, which holds a dropped index until the next collection.
func (b *HeapWatcher) searchCapacity(peers api.MemoryLimits) int64 {
	own := float64(b.dataMemory() - b.footprint(b.data))
	return b.holders.Search + b.holders.SearchPending + int64(min(own, float64(peers.Capacity-b.cold-b.data)*b.searchCost()))
}

// searchCost returns the factor by which search indexes are expected to multiply the memory of further data. As in
// Sample.growthCost, small indexes say little about the data to come. They count in full from a quarter of the memory on,
// because a single script may take all that is left.
func (b *HeapWatcher) searchCost() float64 {
	search, footprint := float64(b.holders.Search+b.holders.SearchPending), float64(max(b.footprint(b.data), b.percent(marginPercent), 1))
	return 1 + search/footprint*min(4*(search+footprint)/float64(max(b.cfg.Usable, 1)), 1)
}

// withSearchCost lowers a limit on the keyspace by what search indexes are expected to grow until it is reached.
func (b *HeapWatcher) withSearchCost(limit int64) int64 {
	if limit <= b.data || b.holders.Search+b.holders.SearchPending == 0 {
		return limit
	}
	return b.data + int64(float64(limit-b.data)/b.searchCost())
}

// cacheMemory returns the footprint at which a cache evicts. Buffers and snapshots have no part in it.
func (b *HeapWatcher) cacheMemory() int64 {
	memory := b.percent(cachePercent) - b.fixed()
	// A cache stays at its limit, and the collector would never rest if it had to mark millions of objects
	// to free a few percent.
	memory -= min(b.sample.Objects*objectHeadroom, memory/maxHeadroomDivisor)
	// Most holes are reused, and evicting a key makes more at first. They count only once they take the
	// process over its limit.
	unfragmented := b.cfg.Usable - b.heap.Holes - b.fixed() - min(b.unaccounted(), b.percent(100-fullPercent))
	return max(min(memory-min(b.unexplained, memory/2), unfragmented), b.percent(minDataPercent))
}

// unaccounted returns the memory in use that no known holder explains. It may be negative.
func (b *HeapWatcher) unaccounted() int64 {
	held := b.fixed() - b.reserved() + b.holders.Clients + b.heap.Stacks + b.retained()
	// Deleted keys stay in used until the next collection.
	return b.used() - b.footprint(max(b.data, b.dataAtCycle)) - held
}

// trackUnexplained updates b.unexplained after a collection. Memory of unknown origin counts against a
// cache only once a shortage has outlasted shedding and unexplainedDelay, and only while it stays in use.
func (b *HeapWatcher) trackUnexplained(now time.Time) {
	n := max(b.unaccounted(), 0)
	// A node that is loading a snapshot has no keyspace yet that would explain its heap.
	mostlyData := b.footprint(b.data)+b.heap.Holes > n
	if n < b.unexplained || b.hasShed && b.heapRoom() < 0 && mostlyData && now.Sub(b.fullSince) >= unexplainedDelay {
		b.unexplained = n
	}
}

// usage attributes the memory in use.
func (b *HeapWatcher) usage() api.MemoryUsage {
	footprint, h := b.footprint(b.data), b.holders
	u := api.MemoryUsage{
		Data: min(b.data, footprint), Overhead: max(footprint-b.data, 0) + h.AccessStats, Scripts: b.sample.Scripts,
		Clients: h.Clients + b.heap.Stacks, Snapshots: b.retained(), Backlog: h.Backlog, Fragmentation: b.heap.Holes, Search: h.Search,
	}
	u.Other = max(b.used()-u.Data-u.Overhead-u.Scripts-u.Clients-u.Snapshots-u.Backlog-u.Search, 0)
	return u
}
