package cli

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// reclaimer forces a GC soon after a large deletion (FLUSHALL, expiry or eviction). The runtime
// would otherwise wait for the heap to grow, or for two minutes.
type reclaimer struct {
	data func() int64  // size of keys and values
	used func() uint64 // size of all heap objects, including garbage
	run  func(data int64)

	most  int64         // largest data size since memory was last reclaimed
	pause time.Duration // delay before retrying while the deleted data is still referenced
	next  time.Time
}

const (
	reclaimEvery = 500 * time.Millisecond
	leastRemoved = 64 << 20
	removedShare = 4 // a quarter of the data
)

// Reclaim polls data, which returns the size of the data set, and forces a GC after large
// deletions. It runs until ctx is canceled, or returns at once if environ sets GOGC or GOMEMLIMIT.
func reclaim(ctx context.Context, data func() int64) {
	r := &reclaimer{data: data, used: usedByObjects, run: collect}
	for {
		select {
		case <-ticker.Next(reclaimEvery):
			r.look(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// check forces a GC if enough data was deleted. A snapshot in progress can keep the deleted data
// alive, so check retries with exponential backoff.
func (r *reclaimer) look(now time.Time) {
	data := r.data()
	r.most = max(r.most, data)
	removed := r.most - data
	if removed < leastRemoved || removed < r.most/removedShare {
		return
	}
	if int64(r.used())-data < removed/2 { // already collected
		r.most, r.pause = data, 0
		return
	}
	if now.Before(r.next) {
		return
	}
	r.run(data)
	r.pause = max(2*r.pause, time.Second)
	r.next = now.Add(r.pause)
}

// forceGC runs two GC cycles. The first frees the garbage; the second lowers the heap goal, so that
// the scavenger returns the memory to the OS in the background.
//
// GOGC is set for the smaller heap first. With the old value the next cycle would start
// immediately, and whichever client goroutine allocated next would have to sweep all the deleted
// data.
func collect(data int64) {
	debug.SetGCPercent(heapUse{live: uint64(max(data, 0))}.percent())
	runtime.GC()
	runtime.GC()
}

func usedByObjects() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
