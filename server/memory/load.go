package memory

import "time"

const (
	// maxLoadWait is how long Reserve waits for a transient shortage to end. It is longer than gracePeriod, after which
	// clients and snapshots must give up their memory.
	maxLoadWait = 3 * gracePeriod
	// loadRetries is how many more collections Reserve tries before it fails. They may free memory that Transient does
	// not know of, such as pooled buffers.
	loadRetries, loadRetryDelay = 3, 50 * time.Millisecond
)

// A LoadGuard reserves memory for loading snapshots and log entries. A node cannot refuse that work, so it has a higher
// limit than any other: all the usable memory, plus a third of the gap between that and the kernel's limit. All fields
// are required. A LoadGuard is safe for concurrent use.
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

// Holds reports whether a keyspace with the given footprint stays below the threshold at which writes are rejected.
// Apart from the keyspace, it counts only the backlog and the process's fixed overhead.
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

// UsableFor returns the usable memory that a node needs to hold used bytes without being nearly full.
func UsableFor(used int64) int64 { return (used + baseOverhead) / cachePercent * 100 }
