package gctune

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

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

// Limits returns the memory of the process's cgroup or machine, and the part of it that Go may use.
// A lower GOMEMLIMIT replaces both.
func Limits() (limit, usable int64, err error) {
	limit, usable, err = limitsOf(memlimit.FromCgroup, memlimit.FromSystem)
	if soft := debug.SetMemoryLimit(-1); soft < usable || err != nil && soft != math.MaxInt64 {
		return soft, soft, nil
	}
	return limit, usable, err
}

func limitsOf(cgroup, machine memlimit.Provider) (limit, usable int64, err error) {
	limit, usable = math.MaxInt64, math.MaxInt64
	total, machineErr := machine()
	if machineErr == nil {
		limit, usable = int64(total), int64(total-total/machineReserveDivisor)
	}
	n, cgroupErr := cgroup()
	if cgroupErr == nil && n < uint64(limit) {
		limit, usable = int64(n), min(usable, int64(n-n/cgroupReserveDivisor-min(cgroupReserve, n/4)))
	}
	if limit == math.MaxInt64 {
		return 0, 0, errors.Join(cgroupErr, machineErr)
	}
	return limit, usable, nil
}

// limitMemory sets the soft memory limit to the usable memory and returns the previous limit. Near
// the limit the GC may use half the CPUs, which is preferable to an OOM kill caused by garbage.
func limitMemory(log *slog.Logger) (prev int64) {
	_, usable, err := Limits()
	if err != nil {
		log.Warn("cannot determine available memory, so too much data will kill this node; set GOMEMLIMIT", "error", err)
		return debug.SetMemoryLimit(-1)
	}
	log.Debug("soft memory limit", "bytes", usable)
	return debug.SetMemoryLimit(usable)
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
	maxprocs.WillBlock()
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
