package gctune

import (
	"context"
	"hash/maphash"
	"runtime/debug"
	"time"
	"unsafe"
)

// Relocator starts a pass that replaces each page of the data set by the result of move. Each call of step
// visits a few pages, and reports whether any remain.
type Relocator func(move func(page []byte) []byte) (step func() bool)

const (
	// After a deletion, a heap is defragmented if its holes exceed minHoles and a fraction of its objects.
	minHoles     = 32 << 20
	holesDivisor = 8
	// maxDefragPercent is how much of the memory limit a pass may fill, which is too little to reject writes.
	maxDefragPercent = 70
	// regionSize is the unit of evacuation. It is large enough that few spans cross a boundary.
	regionSize = 256 << 10
	// maxEvacuated keeps the search for a slot outside the evacuated regions short.
	maxEvacuated = 0.875
	// stableChecks is for how many checks the data set must have stopped shrinking.
	stableChecks = 3
)

// shrinkDetector detects the end of a large deletion.
type shrinkDetector struct {
	peak, last int64
	stable     int // consecutive checks at which the size had not fallen
}

// finished takes the size of the data set, and returns true once per large deletion.
func (d *shrinkDetector) finished(data int64) bool {
	const noise = 256 << 10
	if d.stable++; data < d.last-noise {
		d.stable = 0
	}
	d.peak, d.last = max(d.peak, data), data
	if d.stable < stableChecks || !isLargeDeletion(d.peak, data) {
		return false
	}
	d.peak = data
	return true
}

// defragment moves pages into the holes between other pages, so that whole spans become free.
// It does nothing unless the holes exceed minBytes and the given fraction of the objects.
func defragment(ctx context.Context, relocate Relocator, minBytes, divisor int64) {
	Collect()
	heap := Measure()
	budget := min(heap.Holes, debug.SetMemoryLimit(-1)/100*maxDefragPercent-heap.Objects-heap.Runtime)
	if budget < max(minBytes, heap.Objects/divisor) {
		return
	}
	e := &evacuation{seed: maphash.MakeSeed(), budget: budget, share: min(float64(budget)/float64(heap.Objects+heap.Holes), maxEvacuated)}
	step := relocate(e.move)
	throttle(ctx, func() bool { return e.budget > 0 && step() })
	e.reserved = nil
	Collect()
	Collect() // lowers the heap goal; see forceGC
}

// throttle calls step for a quarter of the time, until it returns false or ctx is done.
func throttle(ctx context.Context, step func() bool) {
	const minSleep = time.Millisecond // a shorter sleep takes as long
	var owed time.Duration
	for start := time.Now(); ctx.Err() == nil && step(); start = time.Now() {
		if owed += 3 * time.Since(start); owed >= minSleep {
			time.Sleep(owed)
			owed = 0
		}
	}
}

// evacuation moves pages out of a random share of the heap's regions.
type evacuation struct {
	seed  maphash.Seed
	share float64
	// reserved holds the slots in those regions that the allocator has offered, so that it offers others.
	reserved [][]byte
	budget   int64 // bytes by which reserved may grow
}

func (e *evacuation) move(page []byte) []byte {
	for e.covers(page) && e.budget > 0 {
		slot := make([]byte, len(page))
		if !e.covers(slot) {
			copy(slot, page)
			return slot
		}
		e.reserved = append(e.reserved, slot)
		e.budget -= int64(len(slot))
	}
	return page
}

func (e *evacuation) covers(b []byte) bool {
	region := uintptr(unsafe.Pointer(unsafe.SliceData(b))) / regionSize
	return float64(maphash.Comparable(e.seed, region)) < e.share*(1<<64)
}
