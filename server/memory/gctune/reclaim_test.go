package gctune

import (
	"runtime/debug"
	"testing"
	"time"
)

// A large deletion forces a GC, with retries while the memory is still referenced, unless the
// garbage was already collected.
func TestReclaim(t *testing.T) {
	var data, garbage, ran int64
	r := &reclaimer{
		data: func() int64 { return data },
		used: func() uint64 { return uint64(data + garbage) },
		run:  func(int64) { ran++ },
	}
	now := time.Unix(1000, 0)
	step := func(what string, size, dead int64, want int64) {
		t.Helper()
		data, garbage, ran = size, dead, 0
		r.check(now)
		now = now.Add(reclaimInterval)
		if ran != want {
			t.Errorf("%s: the collector ran %d times, want %d", what, ran, want)
		}
	}
	step("full", 1<<30, 0, 0)
	step("a little was removed", 900<<20, 124<<20, 0)
	step("all was removed", 0, 1<<30, 1)
	step("something holds it", 0, 1<<30, 0)
	step("and still does", 0, 1<<30, 1)
	step("a second later", 0, 1<<30, 0)
	step("it is free", 0, 1<<20, 0)
	step("new data", 200<<20, 1<<20, 0)
	step("removed, and collected by itself", 0, 1<<20, 0)
	step("a small database is removed", 60<<20, 0, 0)
	step("which is not worth it", 0, 60<<20, 0)
}

func TestForceGCFreesMemory(t *testing.T) {
	before := gcPercent()
	defer debug.SetGCPercent(before)
	kept = make([]byte, 200<<20)
	with := heapObjectBytes()
	kept = nil
	forceGC(0)
	if after := heapObjectBytes(); with-min(after, with) < 190<<20 {
		t.Errorf("%d bytes in use before, %d after", with, after)
	}
	if got, want := gcPercent(), (heapStats{}).percent(); got != want {
		t.Errorf("the headroom is %d %%, want %d", got, want)
	}
}
