package cli

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// How much the heap may grow between two collections. Go's default is to grow by as much as is
// alive, which is wrong for small and for large heaps. Under writes, a small heap would be collected
// dozens of times a second. A large one would take twice the memory of its keys, although
// collecting it is cheap, because keys are in pages without pointers. DESIGN.md has the
// measurements.
const (
	leastHeadroom = 32 << 20
	// The divisors of what is alive: from a tenth to a quarter.
	leastShare, mostShare = 10, 4
	// cyclesPerSecond is how many collections are too many, if more headroom can avoid them.
	cyclesPerSecond = 5

	// memoryShare is the part of the available memory that the process uses before the
	// collector runs more often. The rest is for mapped files, the system, and pages of
	// the log that are not written yet.
	memoryShare = 0.9
)

// heapUse is what decides how much collections cost.
type heapUse struct {
	live    uint64 // bytes that the last cycle marked
	scanned uint64 // how many of them are in objects with pointers
	rate    uint64 // bytes allocated in a second
}

// headroom is how many bytes the heap may grow: a tenth, or up to a quarter if collections have
// many pointers to follow or would come too often.
func (h heapUse) headroom() uint64 {
	costly := min(max(h.scanned, h.rate/cyclesPerSecond), h.live/mostShare)
	return max(leastHeadroom, h.live/leastShare, costly)
}

// percent is the setting of debug.SetGCPercent for that headroom. The runtime never
// collects below a heap of 4 MB times percent / 100, so live counts as at least 4 MB.
func (h heapUse) percent() int {
	const least = 4 << 20
	live := max(h.live, least)
	return int((h.headroom()*100 + live/2) / live)
}

// metric reads one of the runtime's figures.
func metric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func allocated() uint64 { return metric("/gc/heap/allocs:bytes") }

// collector adjusts the garbage collector after each cycle, depending on how much is alive.
type collector struct {
	mu      sync.Mutex
	stopped bool // guarded by mu
	// The time of the last cycle, and how much had been allocated then. guarded by mu
	then      time.Time
	allocated uint64
	rest      *settler
}

// tuneCollector sets the runtime's soft memory limit, and adjusts the collector until
// stop is called. stop restores the former settings. If the environment has its own
// settings, tuneCollector does nothing.
func tuneCollector(variables []string, log *slog.Logger) (stop func()) {
	if tunedOutside(variables) {
		return func() {}
	}
	c := &collector{then: time.Now(), allocated: allocated(), rest: newSettler(quietFor)}
	before := c.set()
	c.await()
	limit := limitMemory(memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem), log)
	return func() {
		debug.SetMemoryLimit(limit)
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.stopped {
			c.stopped = true
			c.rest.stop()
			debug.SetGCPercent(before)
		}
	}
}

// tunedOutside says whether whoever starts the process has decided how the collector runs.
func tunedOutside(variables []string) bool {
	return slices.ContainsFunc(variables, func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return value != "" && (name == "GOGC" || name == "GOMEMLIMIT")
	})
}

// limitMemory sets the runtime's soft limit to a part of the available memory, and
// returns the former limit. Above the limit the collector uses up to half of the cores.
// That is better than being killed because of garbage.
func limitMemory(available memlimit.Provider, log *slog.Logger) (before int64) {
	limit, err := memlimit.ApplyRatio(available, memoryShare)()
	if err != nil {
		log.Warn("no soft memory limit is set: the available memory cannot be read", "error", err)
		return debug.SetMemoryLimit(-1)
	}
	log.Debug("soft memory limit", "bytes", limit)
	return debug.SetMemoryLimit(int64(min(limit, math.MaxInt64)))
}

// tripwire is collected in the next cycle. It is so large that the allocator does not put
// several into one block, which would live as long as the last of them.
type tripwire struct{ _ [32]byte }

// await calls cycled after the next collection.
func (c *collector) await() { runtime.AddCleanup(new(tripwire), (*collector).cycled, c) }

func (c *collector) cycled() {
	c.set()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		c.await()
		c.rest.watch()
	}
}

// set updates the setting and returns the former one. Each change stops all goroutines
// for some ten microseconds, so small changes are skipped.
func (c *collector) set() (before int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, total := time.Now(), allocated()
	want := heapUse{
		live:    metric("/gc/heap/live:bytes"),
		scanned: metric("/gc/scan/heap:bytes"),
		rate:    uint64(float64(total-c.allocated) / max(now.Sub(c.then), time.Millisecond).Seconds()),
	}.percent()
	c.then, c.allocated = now, total
	before = int(metric("/gc/gogc:percent")) // collect changes it, too
	if off := want - before; !c.stopped && max(off, -off) > before/16 {
		debug.SetGCPercent(want)
	}
	return before
}
