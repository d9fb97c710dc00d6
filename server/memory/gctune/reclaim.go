package gctune

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// reclaimer forces a GC soon after a large deletion (FLUSHALL, expiry or eviction). The runtime
// would otherwise wait for the heap to grow, or for two minutes.
type reclaimer struct {
	data func() int64  // size of keys and values
	used func() uint64 // size of all heap objects, including garbage
	run  func(data int64)

	peak    int64         // largest data size since memory was last reclaimed
	backoff time.Duration // delay before retrying while the deleted data is still referenced
	next    time.Time
}

const (
	reclaimInterval = 500 * time.Millisecond
	minRemoved      = 64 << 20
	removedDivisor  = 4 // a GC is forced only after at least a quarter of the data is deleted
)

// Data is the data set.
type Data struct {
	Bytes    func() int64
	Relocate Relocator
	Compact  Compactor
}

// Reclaim collects and defragments the heap after large deletions, and compacts the data when the process becomes
// idle. It runs until ctx is canceled, or returns at once if environ sets GOGC or GOMEMLIMIT.
func Reclaim(ctx context.Context, environ []string, data Data) {
	if overridden(environ) {
		return
	}
	r := &reclaimer{data: data.Bytes, used: heapObjectBytes, run: forceGC}
	var shrink shrinkDetector
	var idle idleDetector
	for {
		select {
		case <-ticker.Next(reclaimInterval):
			r.check(time.Now())
			size := data.Bytes()
			if shrink.finished(size) {
				defragment(ctx, data.Relocate, minHoles, holesDivisor)
			}
			switch idle.due(allocated(), size, int64(readMetric("/gc/heap/live:bytes"))) {
			case compaction:
				compact(ctx, data)
				idle.compacted = allocated()
				idle.released = idle.compacted
			case release:
				releaseGarbage()
				idle.released = allocated()
			}
		case <-ctx.Done():
			return
		}
	}
}

// check forces a GC if enough data was deleted. A snapshot in progress can keep the deleted data
// alive, so check retries with exponential backoff.
func (r *reclaimer) check(now time.Time) {
	data := r.data()
	r.peak = max(r.peak, data)
	removed := r.peak - data
	if !isLargeDeletion(r.peak, data) {
		return
	}
	if int64(r.used())-data < removed/2 { // already collected
		r.peak, r.backoff = data, 0
		return
	}
	if now.Before(r.next) {
		return
	}
	r.run(data)
	r.backoff = max(2*r.backoff, time.Second)
	r.next = now.Add(r.backoff)
}

func isLargeDeletion(peak, data int64) bool { return peak-data >= max(minRemoved, peak/removedDivisor) }

// forceGC runs two GC cycles. The first frees the garbage; the second lowers the heap goal, so that
// the scavenger returns the memory to the OS in the background.
//
// GOGC is set for the smaller heap first. With the old value the next cycle would start
// immediately, and whichever client goroutine allocated next would have to sweep all the deleted
// data.
func forceGC(data int64) {
	debug.SetGCPercent(heapStats{live: uint64(max(data, 0))}.percent())
	Collect()
	Collect()
}

func heapObjectBytes() uint64 { return readMetric("/memory/classes/heap/objects:bytes") }
