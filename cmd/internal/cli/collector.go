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

// Headroom is how much the heap may grow between two GC cycles. Go's default of 100% of the live
// heap suits neither extreme. A small heap under write load would be collected dozens of times a
// second. A large heap would double in size even though it is cheap to collect, because keys live
// in pointer-free pages. See DESIGN.md for measurements.
const (
	leastHeadroom = 32 << 20
	// Headroom ranges from live/10 to live/4.
	leastShare, mostShare = 10, 4
	// maxCyclesPerSecond is the GC frequency above which headroom is increased.
	cyclesPerSecond = 5

	// memoryLimitRatio is the fraction of available memory used as the soft limit. The rest is left
	// for mapped files, the OS and dirty log pages.
	memoryShare = 0.9
)

// heapStats holds the figures that determine the cost of garbage collection.
type heapUse struct {
	live    uint64 // bytes marked by the last cycle
	scanned uint64 // live bytes in objects that contain pointers
	rate    uint64 // bytes allocated per second
}

// headroom returns the number of bytes the heap may grow: 10% of the live heap, or up to 25% if the
// heap is pointer-heavy or cycles would be too frequent.
func (h heapUse) headroom() uint64 {
	costly := min(max(h.scanned, h.rate/cyclesPerSecond), h.live/mostShare)
	return max(leastHeadroom, h.live/leastShare, costly)
}

// percent converts the headroom to a GOGC value. The runtime's minimum heap goal is 4 MiB *
// GOGC/100, so the live heap counts as at least 4 MiB.
func (h heapUse) percent() int {
	const least = 4 << 20
	live := max(h.live, least)
	return int((h.headroom()*100 + live/2) / live)
}

func metric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func allocated() uint64 { return metric("/gc/heap/allocs:bytes") }

// tuner adjusts GOGC to the live heap after every GC cycle.
type collector struct {
	mu      sync.Mutex
	stopped bool // guarded by mu
	// Time of the last cycle and total bytes allocated by then; guarded by mu.
	then      time.Time
	allocated uint64
	rest      *settler
}

// Start sets the soft memory limit and keeps adjusting GOGC until stop is called, which restores
// the previous settings. It does nothing if environ sets GOGC or GOMEMLIMIT.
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

// overridden reports whether environ configures the garbage collector explicitly.
func tunedOutside(variables []string) bool {
	return slices.ContainsFunc(variables, func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return value != "" && (name == "GOGC" || name == "GOMEMLIMIT")
	})
}

// limitMemory sets the soft memory limit to a fraction of the available memory and returns the
// previous limit. Above the limit the GC may use half the CPUs, which is preferable to an OOM kill
// caused by garbage.
func limitMemory(available memlimit.Provider, log *slog.Logger) (before int64) {
	limit, err := memlimit.ApplyRatio(available, memoryShare)()
	if err != nil {
		log.Warn("no soft memory limit is set: the available memory cannot be read", "error", err)
		return debug.SetMemoryLimit(-1)
	}
	log.Debug("soft memory limit", "bytes", limit)
	return debug.SetMemoryLimit(int64(min(limit, math.MaxInt64)))
}

// sentinel is an object whose cleanup signals the end of a GC cycle. It is too large for the tiny
// allocator, which would tie its lifetime to other objects in the same block.
type tripwire struct{ _ [32]byte }

// arm schedules afterCycle to run after the next GC cycle.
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

// adjust updates GOGC and returns its previous value. Small changes are skipped, because each
// change stops the world for tens of microseconds.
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
	before = int(metric("/gc/gogc:percent")) // not cached, because forceGC also sets it
	if off := want - before; !c.stopped && max(off, -off) > before/16 {
		debug.SetGCPercent(want)
	}
	return before
}
