package gctune

import (
	"io/fs"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

// A Share describes how much of a cgroup's or machine's memory is left for this process, in bytes. It is zero if
// unknown.
type Share struct {
	Limit  int64
	Others int64 // held by other processes, without the file cache
	Free   int64 // held by no process
}

// Usable returns what Go may use. It may be negative.
func (s Share) Usable() int64 {
	left := s.Limit - s.Others
	return left - left/cgroupReserveDivisor - min(cgroupReserve, s.Limit/4)
}

// A ShareReader measures the process's Share. It is not safe for concurrent use.
type ShareReader struct{ cgroup cgroup }

// NewShareReader returns a ShareReader. root is the file system's root directory.
func NewShareReader(root fs.FS) *ShareReader { return &ShareReader{cgroup{root: root}} }

// Read returns the smallest share among the machine, the cgroup and its ancestors. It ignores those that it cannot read.
func (r *ShareReader) Read() (smallest Share) {
	read := func(name string) string {
		text, _ := r.cgroup.read(name)
		return text
	}
	own := func() int64 { return sumFields(read("proc/self/status"), "RssAnon:") << 10 }
	before := own()
	consider := func(limit, used int64) {
		if limit > 0 && (smallest.Limit == 0 || limit-used < smallest.Limit-smallest.Others) {
			smallest = Share{limit, used, limit - used}
		}
	}
	if machine := read("proc/meminfo"); strings.Contains(machine, "MemAvailable:") {
		total := sumFields(machine, "MemTotal:", "SwapTotal:") << 10
		consider(total, total-sumFields(machine, "MemAvailable:", "SwapFree:")<<10)
	}
	for _, name := range r.limitFiles() {
		if limit, err := parseLimit(name, read(name)); err == nil && limit < noLimit/2 {
			stat := read(path.Join(path.Dir(name), "memory.stat"))
			consider(limit, max(sumFields(stat, "total_rss", "total_shmem"), sumFields(stat, "anon", "shmem", "sock"))) // v1, v2
		}
	}
	smallest.Others = max(smallest.Others-max(before, own()), 0)
	return smallest
}

// limitFiles returns the files that hold the cgroup's memory limits. In cgroup v1 it adds those of the ancestors,
// because other processes may use up an ancestor's limit.
func (r *ShareReader) limitFiles() (files []string) {
	if r.cgroup.membership == "" {
		_, _ = r.cgroup.limit() // called only to fill in r.cgroup.files
	}
	for _, name := range r.cgroup.files {
		files = append(files, name)
		for dir := path.Dir(path.Dir(name)); path.Base(name) == "memory.limit_in_bytes" && dir != "."; dir = path.Dir(dir) {
			files = append(files, path.Join(dir, path.Base(name)))
		}
	}
	return files
}

const (
	// Other processes are ignored while they hold less than minOthers bytes. Beyond that, up to growthRoom more bytes
	// are left free for them, because they may be growing.
	minOthers, growthRoom = 4 << 20, 64 << 20
	// minYieldHeadroom is the least that a lowered soft limit lets the heap grow between two collections.
	minYieldHeadroom = 8 << 20
	yieldInterval    = 250 * time.Millisecond
)

// yield lowers the runtime's soft limit while other processes in the cgroup, such as raftkv's subcommands, need memory
// that this process would otherwise fill with garbage. The result of Limit does not change, so the node accepts as much
// data as before. yield returns the time until it should be called again.
func (l *SoftLimiter) yield() time.Duration {
	limit := l.Limit()
	soft := limit.Usable
	if l.yielding || Resident() > limit.Usable/3 {
		if s := (&ShareReader{l.cgroup}).Read(); s.Limit == limit.Total && s.Others >= minOthers {
			heap := Measure()
			needed := heap.Live + heap.Holes + heap.Runtime + max(heap.Live/minHeadroomDivisor, minYieldHeadroom)
			soft = min(soft, max(s.Usable()-min(growthRoom, s.Limit/4), needed))
		}
	}
	l.mu.Lock()
	if !l.stopped && (l.yielding || soft < limit.Usable) {
		debug.SetMemoryLimit(soft)
	}
	l.mu.Unlock()
	l.yielding = soft < limit.Usable
	if !l.yielding || Resident()+growthRoom < soft {
		return limitInterval
	}
	// Collect now: the runtime collects only when the node allocates, so an idle node would keep its garbage.
	if Resident() > soft+minYieldHeadroom {
		Release()
	}
	return yieldInterval
}

// sumFields adds up the numbers on the lines that start with the given words.
func sumFields(text string, words ...string) (sum int64) {
	for line := range strings.Lines(text) {
		for _, word := range words {
			if rest, ok := strings.CutPrefix(line, word); ok {
				n, _ := strconv.ParseInt(strings.Trim(rest, " \t\nkB"), 10, 64) // 0 if word is only a prefix
				sum += n
			}
		}
	}
	return sum
}
