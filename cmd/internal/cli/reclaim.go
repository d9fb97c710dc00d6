package cli

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// reclaimer runs the garbage collector soon after much data was removed (FLUSHALL, expiry,
// eviction). By itself the collector runs when the heap has grown, or after two minutes.
type reclaimer struct {
	data func() int64  // the size of keys and values
	used func() uint64 // of all objects, with garbage
	run  func(data int64)

	most  int64         // the largest size since the last time that this was right
	pause time.Duration // until the next attempt, if something still holds the old data
	next  time.Time
}

const (
	reclaimEvery = 500 * time.Millisecond
	leastRemoved = 64 << 20
	removedShare = 4 // the divisor: a quarter of the data
)

// reclaim watches the size of the data until ctx ends.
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

// look collects if it is worth it. A snapshot that is being written can hold the old data, so
// it tries again, each time after twice as long.
func (r *reclaimer) look(now time.Time) {
	data := r.data()
	r.most = max(r.most, data)
	removed := r.most - data
	if removed < leastRemoved || removed < r.most/removedShare {
		return
	}
	if int64(r.used())-data < removed/2 { // the collector has been there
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

// collect runs the collector twice. After the first time the memory is free within the process.
// Only after the second does the runtime know how little it needs, and gives the rest back to
// the system, in the background.
//
// The headroom is set before. With that of the large heap, the next cycle would begin at once,
// and whichever client's goroutine then needs memory would have to free all that was removed.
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
