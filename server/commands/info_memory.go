package commands

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime/metrics"
	"strconv"
	"sync/atomic"
	"time"
)

// memory tells how much memory this process uses. All figures are measured, by Go's runtime,
// by the system or by the keyspace.
//
//	used_memory           objects in Go's heap, with the garbage since the last collection:
//	                      it rises until the next one
//	used_memory_dataset   keys and values; the same on every node of the cluster
//	used_memory_overhead  the rest of used_memory: connections, the newest log entries,
//	                      garbage
//	maxmemory             the limit of used_memory_dataset
//	used_memory_startup   used_memory before any data was loaded
//	used_memory_rss       physical memory of the process, with its binary, stacks and mapped
//	                      files
//	allocator_allocated   used_memory
//	allocator_active      and the gaps between objects
//	allocator_resident    and the free memory that the heap has not returned to the system
//
// Ratios and differences are made of these, as in Redis. If the system does not tell,
// used_memory_rss comes from the runtime, and total_system_memory is left out.
func (r *report) memory() {
	m := measureMemory()
	peak := r.srv.memory.remember(m.used)
	data := uint64(max(r.Machine.Bytes(), 0))
	overhead, startup := m.used-min(data, m.used), min(r.srv.memory.startup, m.used)
	r.size("used_memory", m.used)
	r.size("used_memory_rss", m.rss)
	r.size("used_memory_peak", peak)
	r.field("used_memory_peak_perc", percentOf(m.used, peak))
	r.field("used_memory_overhead", overhead)
	r.field("used_memory_startup", startup)
	r.field("used_memory_dataset", data)
	r.field("used_memory_dataset_perc", percentOf(min(data, m.used-startup), m.used-startup))
	r.field("allocator_allocated", m.used)
	r.field("allocator_active", m.active)
	r.field("allocator_resident", m.heap)
	if m.machine > 0 {
		r.size("total_system_memory", m.machine)
	}
	r.scripts()
	r.size("maxmemory", uint64(r.Settings.MaxMemory.Load()))
	r.field("maxmemory_policy", r.Evictor.Policy())
	r.ratio("allocator_frag", m.active, m.used)
	r.ratio("allocator_rss", m.heap, m.active)
	r.ratio("rss_overhead", m.rss, m.heap)
	r.ratio("mem_fragmentation", m.rss, m.used)
	r.field("mem_not_counted_for_evict", overhead)
	r.field("mem_clients_slaves", 0)
	r.field("mem_clients_normal", r.clientBytes())
	r.field("mem_cluster_links", 0) // there is no Redis cluster bus
	r.field("mem_aof_buffer", 0)
	r.field("mem_allocator", "go")
	r.field("active_defrag_running", 0)
	r.field("lazyfree_pending_objects", 0)
}

// scripts tells about the known scripts and functions, which are the same on every node. Their
// interpreter keeps nothing between two runs that is worth counting.
func (r *report) scripts() {
	if !r.dataStats().ok {
		return
	}
	n := r.dataStats().scripts
	r.size("used_memory_lua", uint64(n.Bytes+n.LibraryBytes))
	r.field("used_memory_scripts_eval", n.Bytes)
	r.field("number_of_cached_scripts", n.Known)
	r.field("number_of_functions", n.Functions)
	r.field("number_of_libraries", n.Libraries)
	r.field("used_memory_functions", n.LibraryBytes)
	r.size("used_memory_scripts", uint64(n.Bytes+n.LibraryBytes))
}

// size writes a number of bytes, and again in the form for humans.
func (r *report) size(name string, n uint64) {
	r.field(name, n)
	r.field(name+"_human", human(n))
}

// ratio writes the ratio of two numbers of bytes and their difference.
func (r *report) ratio(name string, n, of uint64) {
	r.field(name+"_ratio", fmt.Sprintf("%.2f", float64(n)/float64(max(of, 1))))
	r.field(name+"_bytes", int64(n)-int64(of))
}

func percentOf(n, of uint64) string {
	return fmt.Sprintf("%.2f%%", 100*float64(n)/float64(max(of, 1)))
}

// memoryPause is the time between two measurements for the peak.
const memoryPause = 250 * time.Millisecond

// peak is the most memory that was ever in use.
type peak struct {
	startup uint64 // what was before any data was loaded
	most    atomic.Uint64
}

// Watch measures the memory in use until ctx ends, so that INFO knows its peak.
func (srv *Server) Watch(ctx context.Context) {
	for srv.pause(ctx, memoryPause); ctx.Err() == nil; srv.pause(ctx, memoryPause) {
		srv.memory.remember(usedMemory())
	}
}

// pause waits for d at most, or until ctx ends.
func (srv *Server) pause(ctx context.Context, d time.Duration) {
	if srv.Await != nil {
		srv.Await(ctx, d)
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// remember notes how much memory is in use, and returns the most that ever was.
func (p *peak) remember(used uint64) (most uint64) {
	for {
		most = p.most.Load()
		if used <= most {
			return most
		}
		if p.most.CompareAndSwap(most, used) {
			return used
		}
	}
}

// memory is what a process holds, in bytes.
type memory struct {
	used    uint64 // objects, with those that wait to be collected
	active  uint64 // and the gaps between them
	heap    uint64 // and free memory that was not returned to the system
	rss     uint64 // of the whole process
	machine uint64 // what the machine has; 0 if that is not known
}

// usedMemory is memory.used.
func usedMemory() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func measureMemory() (m memory) {
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	n := func(i int) uint64 { return samples[i].Value.Uint64() }
	m.used = n(0)
	m.active = m.used + n(1)
	m.heap = m.active + n(2)
	m.rss = n(3) - n(4)
	if resident, ok := residentOf("/proc/self/statm"); ok {
		m.rss = resident
	}
	m.machine = totalOf("/proc/meminfo")
	return m
}

// residentOf reads the second number of Linux's /proc/PID/statm, which counts pages.
func residentOf(path string) (size uint64, ok bool) {
	text, err := os.ReadFile(path)
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 2 {
		return 0, false
	}
	pages, err := strconv.ParseUint(string(fields[1]), 10, 64)
	return pages * uint64(os.Getpagesize()), err == nil
}

// totalOf reads the first line of Linux's /proc/meminfo, as in "MemTotal: 16384 kB".
func totalOf(path string) uint64 {
	text, err := os.ReadFile(path)
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 3 || string(fields[0]) != "MemTotal:" {
		return 0
	}
	kib, _ := strconv.ParseUint(string(fields[1]), 10, 64)
	return kib << 10
}

// human writes a size as Redis does. Source: redis/src/server.c:bytesToHuman.
func human(n uint64) string {
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1024 && unit < len("KMGTP")-1; unit++ {
		size /= 1024
	}
	return fmt.Sprintf("%.2f%c", size, "KMGTP"[unit])
}
