// Package gctune tunes Go's garbage collector for a heap that consists mostly of pointer-free
// pages. It bounds heap growth between cycles, sets a soft memory limit, and returns memory to the
// OS after large deletions and when the process is idle. It knows nothing about the data but its
// size and its pages. The settings are process-wide.
package gctune

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"
)

// Headroom is how much the heap may grow between two GC cycles. Go's default of 100% of the live
// heap suits neither extreme. A small heap under write load would be collected dozens of times a
// second. A large heap would double in size even though it is cheap to collect, because keys live
// in pointer-free pages. See DESIGN.md.
const (
	minHeadroom = 32 << 20
	// Headroom ranges from a tenth to a quarter of the live heap.
	minHeadroomDivisor, maxHeadroomDivisor = 10, 4
	// maxCyclesPerSecond is the GC frequency above which headroom is increased.
	maxCyclesPerSecond = 5
)

// heapStats holds the figures that determine the cost of garbage collection.
type heapStats struct {
	live      uint64 // bytes marked by the last cycle
	scanned   uint64 // live bytes in objects that contain pointers
	allocRate uint64 // bytes allocated per second
}

// headroom returns the number of bytes the heap may grow: 10% of the live heap, or up to 25% if the
// heap is pointer-heavy or cycles would be too frequent.
func (h heapStats) headroom() uint64 {
	costly := min(max(h.scanned, h.allocRate/maxCyclesPerSecond), h.live/maxHeadroomDivisor)
	return max(minHeadroom, h.live/minHeadroomDivisor, costly)
}

// percent converts the headroom to a GOGC value. The runtime's minimum heap goal is 4 MiB *
// GOGC/100, so the live heap counts as at least 4 MiB.
func (h heapStats) percent() int {
	const minLive = 4 << 20
	live := max(h.live, minLive)
	return int((h.headroom()*100 + live/2) / live)
}

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func allocated() uint64 { return readMetric("/gc/heap/allocs:bytes") }

// tuner adjusts GOGC to the live heap after every GC cycle.
type tuner struct {
	mu      sync.Mutex
	stopped bool // guarded by mu
	// Time of the last cycle and total bytes allocated by then; guarded by mu.
	lastCycle time.Time
	allocated uint64
	releaser  *idleReleaser
}

// Start keeps adjusting GOGC until stop is called, which restores the previous value. It leaves
// GOGC alone if environ sets GOGC or GOMEMLIMIT.
func Start(environ []string) (stop func()) {
	if overridden(environ) {
		return func() {}
	}
	c := &tuner{lastCycle: time.Now(), allocated: allocated(), releaser: newIdleReleaser(idlePeriod)}
	prev := c.adjust()
	c.arm()
	c.releaser.watch() // the garbage of startup may be too little for a first cycle
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.stopped {
			c.stopped = true
			c.releaser.stop()
			debug.SetGCPercent(prev)
		}
	}
}

// overridden reports whether environ configures the garbage collector explicitly.
func overridden(environ []string) bool {
	return slices.ContainsFunc(environ, func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return value != "" && (name == "GOGC" || name == "GOMEMLIMIT")
	})
}

// sentinel is an object whose cleanup signals the end of a GC cycle. It is too large for the tiny
// allocator, which would tie its lifetime to other objects in the same block.
type sentinel struct{ _ [32]byte }

// arm schedules afterCycle to run after the next GC cycle.
func (c *tuner) arm() { runtime.AddCleanup(new(sentinel), (*tuner).afterCycle, c) }

func (c *tuner) afterCycle() {
	c.adjust()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		c.arm()
		c.releaser.watch()
	}
}

// adjust updates GOGC and returns its previous value. Small changes are skipped, because each
// change stops the world for tens of microseconds.
func (c *tuner) adjust() (prev int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, total := time.Now(), allocated()
	want := heapStats{
		live:      readMetric("/gc/heap/live:bytes"),
		scanned:   readMetric("/gc/scan/heap:bytes"),
		allocRate: uint64(float64(total-c.allocated) / max(now.Sub(c.lastCycle), time.Millisecond).Seconds()),
	}.percent()
	c.lastCycle, c.allocated = now, total
	prev = int(readMetric("/gc/gogc:percent")) // not cached, because forceGC also sets it
	if delta := want - prev; !c.stopped && max(delta, -delta) > prev/16 {
		debug.SetGCPercent(want)
	}
	return prev
}
