// Package memory keeps a node within its memory limit. It measures the whole heap, whatever holds
// it, and derives how much the keyspace may still grow and what must give way when memory is short.
// It acts only through callbacks, and knows nothing about keys, clients or Raft. See DESIGN.md.
package memory

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Thresholds, in percent of Config.Usable.
const (
	cachePercent    = 88  // a cache evicts if data and fixed overhead take this much
	fullPercent     = 92  // writes that need memory are rejected
	criticalPercent = 97  // snapshots are abandoned
	residentPercent = 103 // what a large request may take the process to, including the holes in its heap
	minDataPercent  = 10  // what data may take however large the fixed overhead is
	driftPercent    = 2   // the keyspace is sampled whenever its size has changed by this much
	refillPercent   = 2   // how far above fullPercent new data may replace deleted data
	clientsPercent  = 2   // what client buffers may keep when clients are disconnected
	marginPercent   = 1   // smaller amounts are measurement noise
)

const (
	// gracePeriod is how long writes are rejected before backups and clients give way to them.
	gracePeriod = 10 * time.Second
	// Forced collections pause for at least minCollectPause, and take at most a tenth of the time.
	minCollectPause    = 200 * time.Millisecond
	collectPauseFactor = 9
	// A snapshot that is using up the room limits writes to a rate at which the rest lasts for
	// drainSeconds, so the rate falls with the room.
	drainSeconds = 3
	minWriteRate = 4 << 20
	// snapshotBuffers is what writing a snapshot may take even if no data changes.
	snapshotBuffers = 16 << 20
	// requestCopies is how many times its size a large request may take in memory.
	requestCopies = 4
	// The process is checked every nearInterval if less than a quarter of its memory is left.
	nearInterval, farInterval = 250 * time.Millisecond, time.Second
	// MaxRequests is the memory that large requests may use if the node's memory is unknown.
	MaxRequests = 1 << 30
)

// unlimited is the Status of a node whose memory has not been measured.
var unlimited = Status{Cluster: api.MemoryLimits{Capacity: math.MaxInt64}, Requests: MaxRequests, heapRoom: math.MaxInt64, searchMemory: math.MaxInt64, searchCapacity: math.MaxInt64}

// Heap is a measurement of the process's memory, in bytes.
type Heap struct {
	Cycles  uint64 // completed garbage collections
	Allocs  int64  // all allocations so far
	Live    int64  // objects that the last collection kept
	Objects int64  // all objects, including garbage
	Holes   int64  // free slots between objects, which only objects of the same size can use
	Runtime int64  // stacks and the runtime's own structures
	Stacks  int64  // part of Runtime
}

// Config connects a HeapWatcher to the node. All fields but Tier are required.
type Config struct {
	// Limit is the memory of the cgroup or machine, and Usable the part of it that Go may use.
	Limit, Usable int64
	Log           *slog.Logger

	Measure func() Heap
	Collect func()       // runs a garbage collection and waits for it
	Data    func() int64 // size of the keyspace, as maxmemory counts it
	// Tier, which may be nil, returns the part of Data that is on disk, and the largest keyspace that the disk holds, or 0
	// without data tiering. The watcher works with the rest of Data.
	Tier    func() (cold, capacity int64)
	Sample  func() Sample // may wait for the entry that is being applied
	Holders func() Holders
	// Evicts reports whether maxmemory-policy can evict any key, so that no shortage rejects writes.
	Evicts func() bool
	// Snapshotting reports whether a snapshot is open, including that of a backup, export or audit.
	Snapshotting func() bool
	// Peers returns the limits that the other voters impose.
	Peers func() api.MemoryLimits

	// ReleasedRequests, if set, returns the total size of the large requests that have finished so far.
	ReleasedRequests func() int64

	// OnStatus is called after every check.
	OnStatus func(Status)
	// AbandonTransfers fails the backups and exports in progress, and AbandonSnapshots the node's
	// own snapshots.
	AbandonTransfers, AbandonSnapshots func()
	// ShedClients disconnects the clients with the largest buffers, until the rest hold at most keep
	// bytes.
	ShedClients func(keep int64)
}

// Status is the result of a check. Sizes are in bytes.
type Status struct {
	Limit int64 // see Config; 0 before the first check
	Used  int64 // memory in use, without garbage
	Usage api.MemoryUsage
	// Own is what this node reports to its peers.
	Own api.Memory
	// Cluster combines the limits of this node and the other voters.
	Cluster api.MemoryLimits
	// Requests is the memory that large requests may use.
	Requests int64
	// Hurry is set if snapshots and backups must not be throttled.
	Hurry bool

	dataMemory, cacheMemory                int64 // the footprints behind Own.MaxData and Own.CacheSize
	heapRoom, searchMemory, searchCapacity int64
}

// A HeapWatcher watches one process. Its methods, except Run and Check, are safe for concurrent use.
type HeapWatcher struct {
	cfg     Config
	status  atomic.Pointer[Status]
	sampler sampler
	resized atomic.Pointer[limits] // set until Check adopts new limits

	// The remaining fields belong to Check.
	heap         Heap
	sample       *Sample
	holders      Holders
	data         int64 // size of the keyspace in memory
	cold         int64
	dataAtCycle  int64 // size of the keyspace at the last collection
	allocs       int64 // Heap.Allocs at the last collection
	young        int64 // bytes allocated between the last two collections
	peakData     int64
	snapshotting bool
	baseline     int64 // lowest overhead since the open snapshots began
	slow         bool  // the open snapshots have taken half of the free memory
	released     bool  // something other than data may have been freed since the last collection
	collectedAt  time.Time
	nextCollect  time.Time
	fullSince    time.Time // zero unless this node is full
	hasShed      bool      // clients were shed since fullSince
	// Config.ReleasedRequests at the last sample, and before the last collection.
	finished, finishedAtCycle int64
	clientsAtCycle            int64 // size of the client buffers at the last collection

	unexplained int64 // see trackUnexplained
	warned      bool  // the shortage of memory has been logged
}

type limits struct{ limit, usable int64 }

// New returns a HeapWatcher that imposes no limits until its first Check.
func New(cfg Config) *HeapWatcher {
	b := &HeapWatcher{cfg: cfg}
	b.sampler.take = cfg.Sample
	b.sampler.drift.Store(b.percent(driftPercent))
	b.sampler.latest.Store(new(Sample))
	s := unlimited
	b.status.Store(&s)
	return b
}

// SetLimit changes Config.Limit and Config.Usable from the next check on.
func (b *HeapWatcher) SetLimit(limit, usable int64) { b.resized.Store(&limits{limit, usable}) }

// Status returns the result of the latest check. A nil HeapWatcher has no limits.
func (b *HeapWatcher) Status() Status {
	if b == nil {
		return unlimited
	}
	return *b.status.Load()
}

// Limits returns Status().Cluster, with the capacity raised by the values that have gone cold since the last check.
func (b *HeapWatcher) Limits() api.MemoryLimits {
	s := b.status.Load()
	if s.Cluster.Spill <= 0 || s.Own.Tier == nil {
		return s.Cluster
	}
	cold, _ := b.cfg.Tier()
	return s.withCold(cold)
}

// withCold returns s.Cluster, adjusted for this node now having cold bytes on disk. What it has spilled since the last
// check is added to the capacity. Otherwise writers could exhaust the capacity between two checks, although spilling
// keeps up with them. Like the next check, withCold assumes that the other voters spill as fast as this node.
func (s *Status) withCold(cold int64) api.MemoryLimits {
	l, tier := s.Cluster, s.Own.Tier
	if tier != nil && l.Capacity > tier.Data && l.Thaw == 0 && !l.Critical {
		spilled := max(min(cold-tier.Cold, l.Spill), 0)
		l.Capacity, l.Cold, l.Spill = l.Capacity+spilled, l.Cold+spilled, l.Spill-spilled
	}
	return l
}

// Free returns the bytes by which this node's heap may grow before it is full. It may be negative.
func (b *HeapWatcher) Free() int64 { return b.status.Load().heapRoom }

// SearchLimit returns the most that all search indexes together may take on this node.
func (b *HeapWatcher) SearchLimit() int64 { return b.status.Load().searchMemory }

// SearchCapacity returns the size of all search indexes from which a voter would reject writes.
func (b *HeapWatcher) SearchCapacity() int64 { return b.status.Load().searchCapacity }

// Refresh is like Limits, but first samples the keyspace if it has changed much: copies can fill a
// node between two checks. The caller must not hold the keyspace's lock.
func (b *HeapWatcher) Refresh() api.MemoryLimits {
	data, cold := b.sizes()
	if b.sampler.outdated(data) {
		b.sampler.update()
	}
	s, sample := b.status.Load(), b.sampler.latest.Load()
	if s.Limit == 0 {
		return s.Cluster
	}
	own := api.MemoryLimits{Capacity: cold + sample.dataWithin(s.dataMemory), CacheSize: cold + sample.dataWithin(s.cacheMemory), Cold: cold}
	if s.Own.Tier != nil {
		own.Spill = max(s.Own.Tier.Disk-own.Capacity, 0)
	}
	return s.withCold(cold).Combine(own)
}

// sizes returns the parts of the keyspace that are in memory and on disk.
func (b *HeapWatcher) sizes() (data, cold int64) {
	if b.cfg.Tier != nil {
		cold, _ = b.cfg.Tier()
	}
	return max(b.cfg.Data()-cold, 0), cold
}

// SafeMaxMemory returns the largest maxmemory that is recommended under a memory limit.
func SafeMaxMemory(limit int64) int64 {
	const fixedOverhead = 128 << 20 // matters below 1 GiB
	return max(0, min(limit/10*7, (limit-fixedOverhead)/5*4))
}

// Run calls Check periodically and after every garbage collection, until ctx is done. tick returns a
// channel that is closed within the given time.
func (b *HeapWatcher) Run(ctx context.Context, tick func(time.Duration) <-chan struct{}, collected <-chan struct{}) {
	for {
		b.Check(time.Now())
		b.sampler.updateInBackground(b.data, time.Now())
		interval := farInterval
		if b.Limits().Capacity-b.cold-b.data < b.cfg.Usable/4 {
			interval = nearInterval
		}
		select {
		case <-tick(interval):
		case <-collected:
		case <-ctx.Done():
			return
		}
	}
}

// Check measures the process, publishes a new Status and frees memory if it is short.
func (b *HeapWatcher) Check(now time.Time) {
	if l := b.resized.Swap(nil); l != nil {
		b.cfg.Limit, b.cfg.Usable = l.limit, l.usable
		b.sampler.drift.Store(b.percent(driftPercent))
	}
	fresh := b.measure()
	if !fresh && b.shouldCollect(now) {
		start := time.Now()
		b.cfg.Collect()
		b.collectedAt, b.nextCollect = now, now.Add(max(minCollectPause, (1+collectPauseFactor)*time.Since(start)))
		fresh = b.measure()
	}
	if fresh {
		b.trackUnexplained(now)
	}
	room, retained := b.heapRoom(), b.retained()
	b.slow = b.snapshotting && (b.slow || retained > max(room, b.percent(marginPercent)))
	s := &Status{
		Limit: b.cfg.Limit, Used: b.used(), Usage: b.usage(), Hurry: b.slow || b.snapshotting && 3*retained > room,
		Requests:   b.requestMemory(),
		dataMemory: b.dataMemory(), cacheMemory: b.cacheMemory(), heapRoom: room, searchMemory: b.searchMemory(),
	}
	s.Own = api.Memory{
		MaxData: b.withSearchCost(b.sample.dataWithin(s.dataMemory)), CacheSize: b.withSearchCost(b.sample.dataWithin(s.cacheMemory)),
		MaxFootprint: s.dataMemory + b.holders.ColdCache, Search: b.holders.Search + b.holders.SearchPending,
		Critical: b.used() > min(b.percent(criticalPercent), b.cfg.Usable-b.heap.Holes), Definitions: max(b.holders.Definitions, 1),
	}
	s.Own.Room = min(room, s.Own.MaxData-b.data)
	s.Own.MaxData, s.Own.CacheSize = s.Own.MaxData+b.cold, s.Own.CacheSize+b.cold
	if b.cfg.Tier != nil {
		if _, disk := b.cfg.Tier(); disk != 0 {
			s.Own.Tier = &api.Tier{Data: b.data + b.cold, Cold: b.cold, Disk: disk, Blocked: b.holders.SpillBlocked}
		}
	}
	if b.slow {
		s.Own.WriteRate = max(room/drainSeconds, minWriteRate)
	}
	peers := b.cfg.Peers()
	s.Cluster, s.searchCapacity = s.Own.Limits("", b.data+b.cold).Combine(peers), b.searchCapacity(peers)
	b.status.Store(s)
	b.cfg.OnStatus(*s)
	b.logChange(s)
	b.shed(now, fresh)
}

// measure samples the process and reports whether a collection has finished since the last sample.
func (b *HeapWatcher) measure() (fresh bool) {
	heap, snapshotting := b.cfg.Measure(), b.cfg.Snapshotting()
	fresh = heap.Cycles != b.heap.Cycles
	b.heap = heap
	b.data, b.cold = b.sizes()
	b.sample, b.holders = b.sampler.latest.Load(), b.cfg.Holders()
	b.peakData = max(b.peakData, b.data)
	if fresh {
		b.dataAtCycle, b.clientsAtCycle, b.released = b.data, int64(b.holders.Clients), false
		b.young, b.allocs = heap.Allocs-b.allocs, heap.Allocs
		// Use the count from the last sample: the collection may have seen a request that finished later as still live.
		b.finishedAtCycle = b.finished
	}
	if b.cfg.ReleasedRequests != nil {
		b.finished = b.cfg.ReleasedRequests()
	}
	if !b.snapshotting || b.overhead() < b.baseline {
		b.baseline = b.overhead()
	}
	b.released = b.released || b.snapshotting && !snapshotting
	b.snapshotting = snapshotting
	return fresh
}

// shouldCollect reports whether the last collection is too old to rely on.
func (b *HeapWatcher) shouldCollect(now time.Time) bool {
	switch room := b.heapRoom(); {
	case now.Before(b.nextCollect):
		return false
	case b.finished-b.finishedAtCycle > b.requestMemory()/4:
		// Finished requests have left much garbage. Requests that wait for that memory allocate nothing, so the runtime
		// would not start a collection by itself.
		return true
	case room > b.percent(marginPercent):
		// What was allocated since may be garbage, or copies of pages that a snapshot retains.
		return b.snapshotting && b.heap.Objects-b.heap.Live > room/2
	}
	// A node that rejects writes allocates little, so the runtime would not collect.
	return b.released || b.snapshotting || b.data != b.dataAtCycle || now.Sub(b.collectedAt) >= gracePeriod/4
}

func (b *HeapWatcher) percent(n int64) int64 { return b.cfg.Usable / 100 * n }

// used estimates the memory in use from the last collection, and from the growth of the keyspace and the client buffers
// since.
func (b *HeapWatcher) used() int64 {
	grown := max(b.footprint(b.data)-b.footprint(b.dataAtCycle), 0) + max(int64(b.holders.Clients)-b.clientsAtCycle, 0)
	return min(b.heap.Live+grown, b.heap.Objects) + b.heap.Runtime
}

// overhead returns the live bytes beyond the keyspace's footprint at the last collection.
func (b *HeapWatcher) overhead() int64 { return b.heap.Live - b.footprint(b.dataAtCycle) }

// retained estimates the memory that the open snapshots keep alive.
func (b *HeapWatcher) retained() int64 {
	if !b.snapshotting {
		return 0
	}
	return b.overhead() - b.baseline
}

// heapRoom returns the bytes by which the heap may still grow, or a negative number.
func (b *HeapWatcher) heapRoom() int64 {
	// A deleted key leaves space in its page that no measurement shows, but that a new key can use.
	refill := min(b.peakData-b.data, b.percent(refillPercent))
	return min(b.percent(fullPercent)+refill, b.cfg.Usable-b.heap.Holes) - b.used()
}

// requestMemory returns the memory that large requests may use. Their buffers do not fit into holes.
func (b *HeapWatcher) requestMemory() int64 {
	free := min(b.percent(criticalPercent), b.percent(residentPercent)-b.heap.Holes) - b.used()
	return max(free/requestCopies, b.percent(marginPercent))
}

// shed frees the memory that snapshots and clients hold, once they have kept the node full for the
// grace period or are about to get it killed.
func (b *HeapWatcher) shed(now time.Time, fresh bool) {
	if b.heapRoom() >= 0 {
		b.fullSince, b.hasShed = time.Time{}, false
		return
	}
	if b.fullSince.IsZero() {
		b.fullSince = now
	}
	critical := b.used() > b.percent(criticalPercent)
	if !fresh || !critical && now.Sub(b.fullSince) < gracePeriod {
		return
	}
	b.hasShed = true
	b.cfg.ShedClients(b.percent(clientsPercent))
	if b.retained() > b.percent(marginPercent) { // a node that is full of data must still be able to save it
		b.cfg.AbandonTransfers()
		// A collection keeps all that is allocated while it runs, including the snapshot's own garbage.
		if critical && b.retained()-b.young > snapshotBuffers {
			b.cfg.AbandonSnapshots()
		}
	}
}

// logChange logs when a shortage begins to affect writes, and when there is clearly room again.
func (b *HeapWatcher) logChange(s *Status) {
	room := s.Cluster.Capacity - b.cold - b.data
	short, effect := room < 0, "writes that need memory are rejected with OOM"
	if b.cfg.Evicts() {
		short, effect = short && s.Cluster.Critical, "writes are slowed"
	}
	switch {
	case short && !b.warned && s.Cluster.ByDisk:
		b.cfg.Log.Warn("the data has reached what a member's disk holds; "+effect, "member", cmp.Or(s.Cluster.Member, "this node"), "capacity", s.Cluster.Capacity)
	case short && !b.warned && s.Cluster.Member != "":
		b.cfg.Log.Warn("a member is short of memory; "+effect, "member", s.Cluster.Member, "data", b.data)
	case short && !b.warned:
		attrs := []any{"used", s.Used, "limit", s.Limit}
		for _, h := range s.Usage.Holders() {
			attrs = append(attrs, h.Name, h.Bytes)
		}
		b.cfg.Log.Warn("this node is short of memory; "+effect, attrs...)
	case room > b.percent(marginPercent) && b.warned:
		b.cfg.Log.Info("memory is no longer short", "used", s.Used, "limit", s.Limit, "data", b.data)
	default:
		return
	}
	b.warned = !b.warned
}
