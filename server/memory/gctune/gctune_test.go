package gctune

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestHeadroom(t *testing.T) {
	for _, tt := range []struct {
		use      heapStats
		headroom uint64
		percent  int
	}{
		{heapStats{}, minHeadroom, minHeadroom * 100 >> 22},
		{heapStats{live: minHeadroom}, minHeadroom, 100},
		{heapStats{live: 2 * minHeadroom, allocRate: 1 << 30}, minHeadroom, 50},
		{heapStats{live: 1000 << 20, scanned: 30 << 20, allocRate: 100 << 20}, 100 << 20, 10},
		{heapStats{live: 1000 << 20, scanned: 150 << 20}, 150 << 20, 15},
		{heapStats{live: 1000 << 20, scanned: 900 << 20}, 250 << 20, 25},
		{heapStats{live: 1000 << 20, allocRate: 1000 << 20}, 200 << 20, 20},
		{heapStats{live: 1000 << 20, allocRate: 1 << 40}, 250 << 20, 25},
		{heapStats{live: 10 << 40}, 1 << 40, 10},
	} {
		if h, p := tt.use.headroom(), tt.use.percent(); h != tt.headroom || p != tt.percent {
			t.Errorf("%+v: headroom %d, %d %%; want %d, %d %%", tt.use, h, p, tt.headroom, tt.percent)
		}
	}
}

// headroom returns the minimum headroom for a live heap of the given size.
func headroom(live uint64) uint64 { return heapStats{live: live}.headroom() }

// heap returns the live heap size, the heap goal and the number of completed GC cycles.
func heap() (live, goal, cycles uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/goal:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	return s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64()
}

// kept and dropped prevent the compiler from optimizing allocations away.
var kept, dropped []byte

// For both large and small heaps, the heap goal is the live size plus the headroom rather than
// twice the live size, and a small heap is collected rarely.
func TestTunerTracksLiveHeap(t *testing.T) {
	before := gcPercent()
	stop := Start(nil)
	defer func() {
		stop()
		kept = nil
		if after := gcPercent(); after != before {
			t.Errorf("GOGC = %d after stop, want %d", after, before)
		}
	}()
	for _, size := range []int{256 << 20, 1 << 20} {
		kept = make([]byte, size)
		runtime.GC()
		// GOGC is updated asynchronously, on the runtime's cleanup goroutine.
		live, goal, _ := heap()
		for end := time.Now().Add(time.Minute); !near(goal, live+headroom(live)); live, goal, _ = heap() {
			if time.Now().After(end) {
				t.Fatalf("%d bytes kept, %d alive: the goal stays at %d, want about %d", size, live, goal, live+headroom(live))
			}
			runtime.Gosched()
		}
		if size > minHeadroom && goal > live*3/2 {
			t.Errorf("%d bytes live: heap goal %d is too high", live, goal)
		}
		_, _, from := heap()
		const garbage, chunk = 400 << 20, 16 << 10
		for range garbage / chunk {
			dropped = make([]byte, chunk)
		}
		_, _, to := heap()
		// When marking is slow or the CPUs are busy, a cycle can start as early as 70% of the way
		// to its goal (runtime/mgcpacer.go:minTriggerRatioNum).
		if got, limit := to-from, garbage*10/7/headroom(live)+2; got == 0 || got > limit {
			t.Errorf("%d bytes alive: %d collections for %d bytes of garbage, want 1 to %d", live, got, garbage, limit)
		}
	}
}

// After FLUSHALL, forceGC sets GOGC for an empty heap. If a snapshot still references the data, the
// tuner must restore the value for the large heap.
func TestTunerOverridesForceGC(t *testing.T) {
	defer debug.SetGCPercent(gcPercent())
	kept = make([]byte, 256<<20)
	defer func() { kept = nil }()
	runtime.GC()
	c := &tuner{lastCycle: time.Now(), allocated: allocated()}
	c.adjust()
	forceGC(0)
	c.adjust()
	if got, limit := gcPercent(), 100/maxHeadroomDivisor; got > limit {
		t.Errorf("a heap of 256 MiB may grow by %d %%, want %d at most", got, limit)
	}
}

func gcPercent() int { return int(readMetric("/gc/gogc:percent")) }

// near reports whether a and b differ by less than 20%. The slack covers stacks, globals and
// skipped small adjustments.
func near(a, b uint64) bool { return max(a, b)-min(a, b) < b/5 }

// GOGC and GOMEMLIMIT in the environment disable tuning.
func TestEnvironmentDisablesTuning(t *testing.T) {
	before := gcPercent()
	for _, v := range []string{"GOGC=50", "GOGC=off", "GOMEMLIMIT=1GiB"} {
		stop := Start([]string{"A=b", v})
		if got := gcPercent(); got != before {
			t.Errorf("with %s GOGC changed to %d", v, got)
		}
		stop()
	}
	stop := Start([]string{"GOGC="}) // empty counts as unset
	if got := gcPercent(); got == before {
		t.Errorf("GOGC is still %d", got)
	}
	stop()
}
