package gctune

import (
	"context"
	"time"
)

// Compactor starts a pass that moves the data into less memory. Each call of step does a little of the work, and
// returns the bytes that it has freed and whether work remains.
type Compactor func() (step func() (freed int, more bool))

const (
	// A compaction is due once the process has allocated minChurn bytes and a fraction of the data's size since the
	// last, which bounds its cost per write.
	minChurn     = 16 << 20
	churnDivisor = 4
	// The heap is defragmented if a compaction has freed more than minCompacted and a fraction of the heap.
	// The same limits apply to the holes that it leaves.
	minCompacted     = 2 << 20
	compactedDivisor = 32
	// A pass leaves holes, because their sizes do not match those of the pages that move.
	defragPasses = 2

	// Garbage is released once the process has allocated minCompacted bytes and a fraction of the live heap since the
	// last release. Slow background work starts no GC cycle, so idleReleaser misses its garbage.
	garbageDivisor = 64
	// releaseChecks is the minimum distance between two such releases. A node with a few requests a second counts as
	// idle too, and its clients would notice frequent collections.
	releaseChecks = int(time.Minute / reclaimInterval)

	idleChecks = int(idlePeriod / reclaimInterval)
)

// idleTask is work for an idle process.
type idleTask int

const (
	noTask idleTask = iota
	release
	compaction
)

// idleDetector decides when to compact or release.
type idleDetector struct {
	pause int // checks until the next release may run

	// These are totals of allocated bytes.
	recent    [idleChecks]uint64 // at the last checks, oldest first
	compacted uint64             // at the end of the last compaction
	released  uint64             // at the end of the last compaction or release
}

// due takes the total of allocated bytes and the sizes of the data set and the live heap at every check, and returns
// the task to run.
func (d *idleDetector) due(allocated uint64, data, live int64) idleTask {
	idle := allocated-d.recent[0] <= maxIdleAlloc
	copy(d.recent[:], d.recent[1:])
	d.recent[idleChecks-1] = allocated
	d.pause = max(d.pause-1, 0)
	switch {
	case idle && int64(allocated-d.compacted) >= max(minChurn, data/churnDivisor):
		return compaction
	case idle && d.pause == 0 && int64(allocated-d.released) >= max(minCompacted, live/garbageDivisor):
		d.pause = releaseChecks
		return release
	}
	return noTask
}

// compact runs a compaction, and returns all free memory to the OS.
func compact(ctx context.Context, data Data) {
	var total int64
	step := data.Compact()
	throttle(ctx, func() bool {
		freed, more := step()
		total += int64(freed)
		return more
	})
	if total >= max(minCompacted, Measure().Live/compactedDivisor) {
		for i := 0; i < defragPasses && ctx.Err() == nil; i++ {
			defragment(ctx, data.Relocate, minCompacted, compactedDivisor)
		}
	}
	if ctx.Err() == nil {
		releaseGarbage()
	}
}

// releaseGarbage returns all free memory to the OS, unless that would take too long.
func releaseGarbage() {
	if releasableHeap() <= maxRelease {
		Release()
	}
}
