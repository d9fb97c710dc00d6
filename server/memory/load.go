package memory

import "time"

const (
	// maxLoadWait outlasts gracePeriod, after which clients and snapshots must give up their memory.
	maxLoadWait = 3 * gracePeriod
	// loadRetries is the number of further collections for memory of unknown origin, such as pooled buffers.
	loadRetries, loadRetryDelay = 3, 50 * time.Millisecond
)

// A LoadGuard reserves memory for snapshots and log entries. A node cannot refuse those, so they may take more than
// anything else: the usable memory, and a third of the rest of the limit. All fields are required. It is safe for concurrent use.
type LoadGuard struct {
	// Limit returns the limit that the kernel enforces, and the part of it that Go may use.
	Limit    func() (total, usable int64)
	Measure  func() Heap
	Resident func() int64
	Release  func()                    // collects garbage, and returns free memory to the OS
	Backlog  func() (used, size int64) // see Holders
	// Transient reports whether clients, snapshots or discarded indexes may hold n bytes, which they will release.
	Transient func(n int64) bool
}

// Spare returns the bytes that can be allocated without a collection. It may be negative.
func (g *LoadGuard) Spare() int64 {
	total, usable := g.Limit()
	return usable + (total-usable)/3 - g.Resident()
}

// Crowded reports whether n more bytes would make the node nearly full.
func (g *LoadGuard) Crowded(n int64) bool {
	_, usable := g.Limit()
	heap := g.Measure()
	backlog, size := g.Backlog()
	return heap.Live+heap.Holes+heap.Runtime+backlogGrowth(backlog, size, usable)+n > usable/100*cachePercent || g.Spare() < n
}

// Holds reports whether a keyspace with the given footprint would by itself leave the node less than full.
func (g *LoadGuard) Holds(footprint int64) bool {
	_, usable := g.Limit()
	heap := g.Measure()
	backlog, size := g.Backlog()
	return footprint+min(backlog, size)+backlogGrowth(backlog, size, usable) <= usable/100*fullPercent-baseOverhead-heap.Runtime+heap.Stacks
}

// Holes returns Heap.Holes.
func (g *LoadGuard) Holes() int64 { return g.Measure().Holes }

// Reserve reports whether n more bytes fit, if necessary after a collection. It waits for a transient shortage to end.
func (g *LoadGuard) Reserve(n int64) bool {
	for start, retries := time.Now(), 0; g.Spare() < n; time.Sleep(loadRetryDelay) {
		g.Release()
		switch lacking := n - g.Spare(); {
		case lacking <= 0:
			return true
		case g.Transient(lacking) && time.Since(start) < maxLoadWait:
			time.Sleep(minCollectPause)
		case retries == loadRetries:
			return false
		default:
			retries++
		}
	}
	return true
}

// UsableFor returns the usable memory with which a node that has the given bytes in use is not yet full.
func UsableFor(used int64) int64 { return (used + baseOverhead) / cachePercent * 100 }
