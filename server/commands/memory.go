package commands

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/memory/gctune"
)

func memoryCommands() []command { return []command{declMemory()} }

// declMemory declares the process-level MEMORY subcommands. MEMORY USAGE is a data command.
func declMemory() command {
	sub := func(name, summary string, run handler, tips ...string) command {
		return command{
			Command: spec.Command{Name: name, Group: spec.Server, Since: "4.0.0", Cost: "O(1)", Summary: summary, Tips: tips},
			run:     run, Ordering: early,
		}
	}
	const nondeterministic, all = "nondeterministic_output", "request_policy:all_shards"
	return command{
		Command: spec.Command{
			Name: "MEMORY", Group: spec.Server, Since: "4.0.0", Cost: "Depends on the subcommand.",
			Summary: "A container for memory diagnostics commands.",
		},
		sub: []command{
			sub("DOCTOR", "Reports anything unusual about this node's memory.", cmdMemoryDoctor, nondeterministic, all, "response_policy:special"),
			helpCommand("MEMORY", spec.Server, spec.Loading|spec.Stale, "4.0.0"),
			sub("MALLOC-STATS", "Shows the statistics of Go's allocator.", cmdMemoryMallocStats, nondeterministic, all, "response_policy:special"),
			sub("PURGE", "Collects garbage, and returns free memory to the system.", cmdMemoryPurge, all, "response_policy:all_succeeded"),
			sub("STATS", "Shows what this node's memory is used for.", cmdMemoryStats, nondeterministic, all, "response_policy:special"),
		},
	}
}

// clientBytes returns the total size of all client buffers.
func (s caller) clientBytes() int { return s.shared.ClientMemory() }

// memoryStats accumulates the fields of MEMORY STATS.
type memoryStats struct {
	names []string
	write []func(w *resp.Writer)
}

func (f *memoryStats) count(name string, n int64) {
	f.names, f.write = append(f.names, name), append(f.write, func(w *resp.Writer) { w.Int(n) })
}

func (f *memoryStats) ratio(name string, part, of float64) {
	if of == 0 {
		of = 1
	}
	f.names, f.write = append(f.names, name), append(f.write, func(w *resp.Writer) { w.Double(part / of) })
}

// ratioAndDiff adds the ratio and the difference of two byte counts.
func (f *memoryStats) ratioAndDiff(ratio, bytes string, n, of uint64) {
	f.ratio(ratio, float64(n), float64(of))
	f.count(bytes, int64(n)-int64(of))
}

// cmdMemoryStats reports the values of INFO memory (see infoReport.memory) under Redis's names.
// Per-database overhead is not measured and is omitted.
func cmdMemoryStats(s caller, _ [][]byte, w *resp.Writer) error {
	m, stats := measureMemory(), s.shared.Machine.Stats()
	data, keys := uint64(max(stats.Bytes, 0)), 0
	for _, db := range stats.Databases {
		keys += db.Keys
	}
	peak := s.srv.dataPeak.observe(data)
	var f memoryStats
	f.count("peak.allocated", int64(peak))
	f.count("total.allocated", int64(data))
	f.count("startup.allocated", 0)
	f.count("replication.backlog", 0)
	f.count("clients.slaves", 0)
	f.count("clients.normal", int64(s.clientBytes()))
	f.count("cluster.links", 0)
	f.count("aof.buffer", 0)
	scripts := s.shared.Machine.Scripts()
	f.count("lua.caches", scripts.Bytes)
	f.count("functions.caches", scripts.LibraryBytes)
	f.count("hash.templates", 0)
	f.count("overhead.total", 0)
	f.count("keys.count", int64(keys))
	f.count("keys.bytes-per-key", int64(data)/int64(max(keys, 1)))
	f.count("dataset.bytes", int64(data))
	f.ratio("dataset.percentage", 100*float64(data), float64(data))
	f.ratio("peak.percentage", 100*float64(data), float64(peak))
	f.count("allocator.allocated", int64(m.used))
	f.count("allocator.active", int64(m.active))
	f.count("allocator.resident", int64(m.heap))
	f.ratioAndDiff("allocator-fragmentation.ratio", "allocator-fragmentation.bytes", m.active, m.used)
	f.ratioAndDiff("allocator-rss.ratio", "allocator-rss.bytes", m.heap, m.active)
	f.ratioAndDiff("rss-overhead.ratio", "rss-overhead.bytes", m.rss, m.heap)
	f.ratioAndDiff("fragmentation", "fragmentation.bytes", m.rss, m.used)
	w.Map(len(f.names))
	for i, name := range f.names {
		w.BulkString(name)
		f.write[i](w)
	}
	return nil
}

// Thresholds of MEMORY DOCTOR, in bytes or as ratios.
const (
	doctorMinUsed        = 5 << 20
	doctorPeakRatio      = 1.5
	doctorOverheadRatio  = 1.4
	doctorMinOverhead    = 10 << 20 // minimum difference in bytes; below it, the ratios are noise
	doctorMaxClientBytes = 200 << 10
)

// cmdMemoryDoctor checks the peak, off-heap memory, heap fragmentation and client buffers.
func cmdMemoryDoctor(s caller, _ [][]byte, w *resp.Writer) error {
	m := measureMemory()
	w.Verbatim("txt", diagnose(m, s.srv.heapPeak.observe(m.used), s.clientBytes()/max(s.shared.Clients.Len(), 1)))
	return nil
}

// diagnose returns the report of MEMORY DOCTOR. bytesPerClient is the average size of a client's
// buffers.
func diagnose(m memoryUsage, peak uint64, bytesPerClient int) string {
	if m.used < doctorMinUsed {
		return "There is almost nothing in memory, so there is nothing to report.\n"
	}
	exceeds := func(n, of uint64, ratio float64) bool {
		return float64(n) > ratio*float64(of) && n-of > doctorMinOverhead
	}
	var found []string
	note := func(format string, args ...any) { found = append(found, fmt.Sprintf(format, args...)) }
	if exceeds(peak, m.used, doctorPeakRatio) {
		note("Peak: %s were in use once, now it is %s. The process keeps part of the difference until the garbage collector returns it; MEMORY PURGE does so at once.", humanBytes(peak), humanBytes(m.used))
	}
	if exceeds(m.active, m.used, doctorOverheadRatio) {
		note("Fragmentation: %s of the heap are gaps that fit only objects of certain sizes.", humanBytes(m.active-m.used))
	}
	if exceeds(m.heap, m.active, doctorOverheadRatio) {
		note("Free heap: %s are free but not yet returned to the system; MEMORY PURGE does so.", humanBytes(m.heap-m.active))
	}
	// Mapped files do not count: the binary alone is several times the heap of an empty node.
	if private := m.rss - m.mapped; exceeds(private, m.heap, doctorOverheadRatio) {
		note("Outside the heap: the process uses %s in addition to its heap.", humanBytes(private-m.heap))
	}
	if bytesPerClient > doctorMaxClientBytes {
		note("Clients: each uses %s on average. Some do not read their replies, or send large commands; CLIENT LIST shows them.", humanBytes(uint64(bytesPerClient)))
	}
	if len(found) == 0 {
		return "There is nothing unusual about this node's memory.\n"
	}
	return "Unusual about this node's memory:\n\n * " + strings.Join(found, "\n * ") + "\n"
}

func cmdMemoryMallocStats(_ caller, _ [][]byte, w *resp.Writer) error {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	var b strings.Builder
	for _, line := range []struct {
		what string
		n    uint64
	}{
		{"bytes in live and dead objects", m.HeapAlloc}, {"objects", m.HeapObjects},
		{"bytes in spans in use", m.HeapInuse}, {"bytes in spans not in use", m.HeapIdle}, {"bytes given back to the system", m.HeapReleased},
		{"bytes of stacks", m.StackSys}, {"bytes of the runtime's own", m.MSpanSys + m.MCacheSys + m.BuckHashSys + m.GCSys + m.OtherSys},
		{"bytes from the system", m.Sys}, {"bytes allocated since the start", m.TotalAlloc},
		{"objects allocated since the start", m.Mallocs}, {"objects freed since the start", m.Frees},
		{"heap size of the next collection", m.NextGC}, {"collections", uint64(m.NumGC)}, {"nanoseconds stopped for them", m.PauseTotalNs},
	} {
		fmt.Fprintf(&b, "%s: %d\n", line.what, line.n)
	}
	w.Verbatim("txt", "Go's allocator\n"+b.String())
	return nil
}

// debugHeap implements DEBUG JMAP: object counts per size class, including garbage.
func debugHeap(_ caller, _ [][]byte, w *resp.Writer) error {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	var b strings.Builder
	small := uint64(0)
	for _, class := range m.BySize {
		if n := class.Mallocs - class.Frees; n > 0 {
			fmt.Fprintf(&b, "objects of %d bytes: %d\n", class.Size, n)
			small += n
		}
	}
	fmt.Fprintf(&b, "larger objects: %d\nall objects: %d\nall bytes: %d\n", m.HeapObjects-min(small, m.HeapObjects), m.HeapObjects, m.HeapAlloc)
	w.Verbatim("txt", b.String())
	return nil
}

func cmdMemoryPurge(_ caller, _ [][]byte, w *resp.Writer) error {
	gctune.Release()
	w.OK()
	return nil
}
