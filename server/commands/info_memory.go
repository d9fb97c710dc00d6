package commands

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime/metrics"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// memory writes INFO memory. Every value is measured by the Go runtime, the OS or the keyspace.
//
//	used_memory           keys and values, which maxmemory limits; identical on every node
//	used_memory_dataset   the same, so the other parts of used_memory that Redis reports are 0
//	memory_limit          the memory of the cgroup or machine
//	memory_limit_used     the part of it that is in use, without garbage
//	memory_capacity       the used_memory at which the first voter is short of memory
//	memory_short          1 if it is exceeded, unless the policy can evict any key
//	memory_cache_size     the used_memory at which a policy evicts, if maxmemory is not lower
//	memory_held_*         what holds the memory; see api.MemoryUsage
//	used_memory_rss       resident set size, including the binary, stacks and mapped files
//	allocator_allocated   Go heap objects, including uncollected garbage
//	allocator_active      allocator_allocated plus heap fragmentation
//	allocator_resident    allocator_active plus free heap not yet returned to the OS
//
// Fragmentation is relative to allocator_allocated. Without /proc, used_memory_rss comes from the
// runtime and total_system_memory is omitted.
func (r *infoReport) memory() {
	m := measureMemory()
	data := uint64(r.shared.Machine.Bytes())
	peak := r.srv.dataPeak.observe(data)
	r.size("used_memory", data)
	r.size("used_memory_rss", m.rss)
	r.size("used_memory_peak", peak)
	r.field("used_memory_peak_perc", percentOf(data, peak))
	r.field("used_memory_overhead", 0)
	r.field("used_memory_startup", 0)
	r.field("used_memory_dataset", data)
	r.field("used_memory_dataset_perc", percentOf(data, data))
	r.field("allocator_allocated", m.used)
	r.field("allocator_active", m.active)
	r.field("allocator_resident", m.heap)
	if m.systemTotal > 0 {
		r.size("total_system_memory", m.systemTotal)
	}
	r.scripts()
	r.size("maxmemory", uint64(r.shared.Settings.MaxMemory.Load()))
	r.field("maxmemory_policy", r.shared.Evictor.Policy())
	r.memoryBudget()
	r.tiering()
	r.ratio("allocator_frag", m.active, m.used)
	r.ratio("allocator_rss", m.heap, m.active)
	r.ratio("rss_overhead", m.rss, m.heap)
	r.ratio("mem_fragmentation", m.rss, m.used)
	r.field("mem_not_counted_for_evict", 0)
	r.field("mem_clients_slaves", 0)
	r.field("mem_clients_normal", r.clientBytes())
	r.field("mem_cluster_links", 0) // there is no Redis cluster bus
	r.field("mem_aof_buffer", 0)
	r.field("mem_allocator", "go")
	r.field("active_defrag_running", 0)
	r.field("lazyfree_pending_objects", 0)
}

// memoryBudget reports the limits that apply whatever maxmemory is.
func (r *infoReport) memoryBudget() {
	s := r.srv.Memory.Status()
	if s.Limit == 0 {
		return
	}
	r.size("memory_limit", uint64(s.Limit))
	r.size("memory_limit_used", uint64(s.Used))
	r.size("memory_capacity", uint64(max(s.Cluster.Capacity, 0)))
	short := 0
	if s.Cluster.Capacity < r.shared.Machine.Bytes() && !r.shared.Evictor.EvictsAny() { // Evictor.Room may wait for a slow entry
		short = 1
	}
	r.field("memory_short", short)
	r.size("memory_cache_size", uint64(s.Cluster.CacheSize))
	for _, h := range s.Usage.Holders() {
		r.field("memory_held_"+h.Name, h.Bytes)
	}
}

// tiering reports this node's cold values.
func (r *infoReport) tiering() {
	s, t := r.shared.Machine.TieringStats(), r.srv.Tiering.Status()
	if t == nil {
		return
	}
	r.field("cold_keys", s.Keys)
	r.size("cold_data", uint64(s.Bytes))
	r.size("cold_pinned_data", uint64(t.Pinned))
	r.size("cold_files", uint64(s.FileBytes))
	r.size("cold_cache", uint64(s.CacheBytes))
	r.field("cold_cache_hits", s.Hits)
	r.field("cold_disk_reads", s.Misses)
	r.field("cold_miss_rate", fmt.Sprintf("%.4f", t.MissRate))
	r.field("cold_read_p50_usec", int64(1000*t.ReadP50))
	r.field("cold_read_p99_usec", int64(1000*t.ReadP99))
	r.size("cold_disk_capacity", uint64(t.Capacity))
	r.field("cold_disk_full_in_seconds", cmp.Or(int64(t.FullIn), -1))
}

// scripts reports the cached scripts and functions, which are identical on every node. The
// interpreter retains no significant memory between runs.
func (r *infoReport) scripts() {
	if !r.dataStats().ok {
		return
	}
	n := r.dataStats().scripts
	r.size("used_memory_lua", uint64(n.Bytes+n.LibraryBytes))
	r.field("used_memory_hash_templates", 0)
	r.field("used_memory_scripts_eval", n.Bytes)
	r.field("number_of_cached_scripts", n.Known)
	r.field("number_of_functions", n.Functions)
	r.field("number_of_libraries", n.Libraries)
	r.field("used_memory_functions", n.LibraryBytes)
	r.size("used_memory_scripts", uint64(n.Bytes+n.LibraryBytes))
}

// size writes a byte count and its _human variant.
func (r *infoReport) size(name string, n uint64) {
	r.field(name, n)
	r.field(name+"_human", humanBytes(n))
}

// ratio writes the ratio and the difference of two byte counts.
func (r *infoReport) ratio(name string, n, of uint64) {
	r.field(name+"_ratio", fmt.Sprintf("%.2f", float64(n)/float64(max(of, 1))))
	r.field(name+"_bytes", int64(n)-int64(of))
}

func percentOf(n, of uint64) string {
	return fmt.Sprintf("%.2f%%", 100*float64(n)/float64(max(of, 1)))
}

// memorySampleInterval is how often memory use is sampled for the peak.
const memorySampleInterval = 250 * time.Millisecond

// memoryPeak tracks the high-water mark of used memory.
type memoryPeak struct {
	max atomic.Uint64
}

// Watch samples memory use until ctx is done, so that INFO can report the peak. data returns the size
// of the keyspace.
func (srv *Server) Watch(ctx context.Context, data func() int64) {
	for srv.sleep(ctx, memorySampleInterval); ctx.Err() == nil; srv.sleep(ctx, memorySampleInterval) {
		srv.heapPeak.observe(usedMemory())
		srv.dataPeak.observe(uint64(data()))
	}
}

// sleep waits for at most d, or until ctx is done.
func (srv *Server) sleep(ctx context.Context, d time.Duration) {
	if srv.Await != nil {
		srv.Await(ctx, d)
		return
	}
	sleep.For(ctx, d)
}

// observe records a sample and returns the peak.
func (p *memoryPeak) observe(used uint64) (highest uint64) {
	for {
		highest = p.max.Load()
		if used <= highest {
			return highest
		}
		if p.max.CompareAndSwap(highest, used) {
			return used
		}
	}
}

// memoryUsage is the memory use of the process, in bytes.
type memoryUsage struct {
	used        uint64 // heap objects, including garbage
	active      uint64 // used plus fragmentation
	heap        uint64 // active plus free heap not returned to the OS
	rss         uint64 // resident set size
	mapped      uint64 // the part of rss that is mapped from files, such as the binary
	systemTotal uint64 // total system memory; 0 if unknown
}

// usedMemory returns the size of the heap objects. It is cheaper than measureMemory.
func usedMemory() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func measureMemory() (m memoryUsage) {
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
	if resident, mapped, ok := readRSS("/proc/self/statm"); ok {
		m.rss, m.mapped = resident, mapped
	}
	m.systemTotal = systemMemory()
	return m
}

// systemMemory returns the total system memory. As in Redis, it is read once.
var systemMemory = sync.OnceValue(func() uint64 { return readMemTotal("/proc/meminfo") })

// ResidentMemory returns the resident set size of the process, in bytes.
func ResidentMemory() int64 { return int64(measureMemory().rss) }

// readRSS returns the resident set size, and the part of it that is mapped from files. Linux's
// /proc/PID/statm counts their pages in its second and third fields.
func readRSS(path string) (size, mapped uint64, ok bool) {
	text, err := os.ReadFile(path)
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 3 {
		return 0, 0, false
	}
	size, sizeErr := strconv.ParseUint(string(fields[1]), 10, 64)
	mapped, mappedErr := strconv.ParseUint(string(fields[2]), 10, 64)
	page := uint64(os.Getpagesize())
	return size * page, min(mapped, size) * page, sizeErr == nil && mappedErr == nil
}

// readMemTotal parses the first line of Linux's /proc/meminfo, such as "MemTotal: 16384 kB".
func readMemTotal(path string) uint64 {
	text, err := os.ReadFile(path)
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 3 || string(fields[0]) != "MemTotal:" {
		return 0
	}
	kib, _ := strconv.ParseUint(string(fields[1]), 10, 64)
	return kib << 10
}

// humanBytes formats a size exactly like redis/src/server.c:bytesToHuman.
func humanBytes(n uint64) string {
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1024 && unit < len("KMGTP")-1; unit++ {
		size /= 1024
	}
	return fmt.Sprintf("%.2f%c", size, "KMGTP"[unit])
}
