package gctune

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Memory that Go may not use. A cgroup is also charged for the binary, page tables, sockets and
// dirty file pages. A machine runs an operating system as well.
const (
	cgroupReserve         = 16 << 20
	cgroupReserveDivisor  = 25
	machineReserveDivisor = 10
)

// limitInterval is how often the limit is read. The kernel does not announce changes.
const limitInterval = time.Second

// A Limit is the memory of the process's cgroup or machine, and the part of it that Go may use. A
// lower GOMEMLIMIT replaces both. They are 0 if unknown.
type Limit struct{ Total, Usable int64 }

// A SoftLimiter keeps the runtime's soft memory limit at the usable memory. Near that limit the GC may
// use half the CPUs, which is preferable to an OOM kill caused by garbage.
type SoftLimiter struct {
	cgroup     cgroup
	machine    memlimit.Provider
	configured int64 // the soft limit that the process started with
	log        *slog.Logger
	enforced   atomic.Pointer[Limit] // see Enforced

	yielding bool // the soft limit is lowered for other processes; only Watch's goroutine uses it

	mu      sync.Mutex
	current Limit // guarded by mu
	stopped bool  // guarded by mu
}

// NewSoftLimiter reads the limit and applies it. root is the file system's root directory.
func NewSoftLimiter(root fs.FS, log *slog.Logger) *SoftLimiter {
	l := &SoftLimiter{cgroup: cgroup{root: root}, machine: memlimit.FromSystem, configured: debug.SetMemoryLimit(-1), log: log}
	limit, err := l.read()
	switch {
	case limit.Total == 0:
		log.Warn("cannot determine available memory, so too much data will kill this node; set GOMEMLIMIT", "error", err)
		return l
	case err != nil:
		log.Warn("cannot read the memory limit; assuming a default", "bytes", limit.Total, "error", err)
	}
	log.Debug("soft memory limit", "bytes", limit.Usable)
	l.apply(limit)
	return l
}

// Limit returns the limit in force.
func (l *SoftLimiter) Limit() Limit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current
}

// Enforced is like Limit, but ignores GOMEMLIMIT, which a process may exceed without being killed.
func (l *SoftLimiter) Enforced() Limit {
	if limit := l.enforced.Load(); limit != nil {
		return *limit
	}
	return Limit{}
}

// CgroupFor returns the smallest cgroup memory limit that leaves the given usable memory.
func CgroupFor(usable int64) int64 {
	return (usable + cgroupReserve) / (cgroupReserveDivisor - 1) * cgroupReserveDivisor
}

// Watch applies each change of the limit and passes it to changed, until ctx is done. tick returns
// a channel that is closed within the given time. The limit stays while it cannot be read.
func (l *SoftLimiter) Watch(ctx context.Context, tick func(time.Duration) <-chan struct{}, changed func(Limit)) {
	for interval := limitInterval; ; interval = l.yield() {
		select {
		case <-tick(interval):
		case <-ctx.Done():
			return
		}
		old := l.Limit()
		if limit, err := l.read(); err == nil && limit != old && limit.Total != 0 {
			l.log.Info("the memory limit has changed", "from", old.Total, "to", limit.Total)
			l.apply(limit)
			changed(limit)
		}
	}
}

// Stop restores the soft limit that the process started with.
func (l *SoftLimiter) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	debug.SetMemoryLimit(l.configured)
}

func (l *SoftLimiter) apply(limit Limit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current = limit; !l.stopped {
		debug.SetMemoryLimit(limit.Usable)
	}
}

// read returns the lowest of the limits that it can read, and the errors of the others.
func (l *SoftLimiter) read() (Limit, error) {
	limit := Limit{noLimit, noLimit}
	total, machineErr := l.machine()
	if machineErr == nil {
		limit = Limit{int64(total), int64(total - total/machineReserveDivisor)}
	}
	n, cgroupErr := l.cgroup.limit()
	if cgroupErr == nil && n < limit.Total {
		limit = Limit{n, min(limit.Usable, n-n/cgroupReserveDivisor-min(cgroupReserve, n/4))}
	}
	if limit.Total != noLimit && cgroupErr == nil {
		l.enforced.Store(new(limit))
	}
	if l.configured < limit.Usable {
		limit = Limit{l.configured, l.configured}
	}
	if limit.Total == noLimit {
		limit = Limit{}
	}
	return limit, errors.Join(cgroupErr, machineErr)
}

// Heap is a measurement of the process's memory, in bytes.
type Heap struct {
	Cycles  uint64 // completed GC cycles
	Allocs  int64  // all allocations so far
	Live    int64  // objects marked by the last cycle
	Objects int64  // all objects, including garbage
	Holes   int64  // free slots in spans that hold objects
	Runtime int64  // everything outside the heap
	Stacks  int64  // the part of Runtime that goroutines take
}

// Measure returns the current state of the heap.
func Measure() Heap {
	samples := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)
	n := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return Heap{Cycles: uint64(n(0)), Live: n(1), Objects: n(2), Holes: n(3), Runtime: n(6) - n(5) - n(4) - n(3) - n(2), Stacks: n(7), Allocs: n(8)}
}

// Collect runs a GC cycle and waits for it.
func Collect() {
	maxprocs.Hold() // nothing could enable the other Ps during the cycle
	defer maxprocs.Release()
	runtime.GC()
}

// Cycles returns a channel that is signaled after each GC cycle, until ctx is done.
func Cycles(ctx context.Context) <-chan struct{} {
	c := make(chan struct{}, 1)
	var notify func(struct{})
	notify = func(struct{}) {
		select {
		case c <- struct{}{}:
		default:
		}
		if ctx.Err() == nil {
			runtime.AddCleanup(new(sentinel), notify, struct{}{})
		}
	}
	runtime.AddCleanup(new(sentinel), notify, struct{}{})
	return c
}
