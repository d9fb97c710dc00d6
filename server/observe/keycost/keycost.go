// Package keycost implements the tracking behind HOTKEYS: between a start and a stop, it charges
// each command's CPU time and network bytes to its keys. It knows nothing about other nodes, except
// how to merge their reports.
package keycost

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// MaxCount is the largest Options.Count.
const MaxCount = 64

// bytesPerMicrosecond estimates the run time of a command that is too fast to be timed.
const bytesPerMicrosecond = 4096

// Options describes a run. The field names are part of the wire format.
type Options struct {
	Start    int64 // Unix microseconds; identifies the run on all nodes
	CPU, Net bool
	Count    int           // the number of keys to report
	Duration time.Duration // 0 means until Stop
	Sample   int           // one in so many commands is charged to its keys
	Slots    []int         // sorted; empty means all
}

// A Tracker holds a node's current or last run. It is safe for concurrent use.
type Tracker struct {
	// CPUTime returns the CPU time that the process has used.
	CPUTime func() (system, user time.Duration)

	active atomic.Pointer[Run]
	mu     sync.Mutex // taken before Run.mu
	last   *Run       // guarded by mu; nil before Start and after Reset
}

// Start begins a run, which replaces any run that started earlier.
func (t *Tracker) Start(o Options) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last != nil && t.last.report.Start > o.Start {
		return
	}
	t.stopLocked()
	r := &Run{report: Report{Options: o, Active: true}, began: time.Now()}
	r.system, r.user = t.CPUTime()
	if o.Duration > 0 {
		r.timer = time.AfterFunc(o.Duration, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			if t.last == r {
				t.stopLocked()
			}
		})
	}
	t.last = r
	t.active.Store(r)
}

// Active returns the run in progress, or nil. It costs one atomic load.
func (t *Tracker) Active() *Run { return t.active.Load() }

// Stop ends the run in progress and reports whether there was one.
func (t *Tracker) Stop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopLocked()
}

// Reset discards the last run.
func (t *Tracker) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
	t.last = nil
}

// Report returns the results so far, with up to n keys per metric. Without a run, Start is 0.
func (t *Tracker) Report(n int) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.last
	if r == nil {
		return Report{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.report.Active {
		r.readClocks(t.CPUTime())
	}
	report := r.report
	report.ByCPU, report.ByNet = r.byCPU.top(n), r.byNet.top(n)
	return report
}

func (t *Tracker) stopLocked() bool {
	r := t.active.Swap(nil)
	if r == nil {
		return false
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Active = false
	r.readClocks(t.CPUTime())
	return true
}

// A Run collects the commands between a start and a stop. It is safe for concurrent use.
type Run struct {
	began        time.Time
	system, user time.Duration // the process's CPU time at began
	timer        *time.Timer   // nil without a Duration

	mu           sync.Mutex
	report       Report // guarded by mu, except for Options; has no keys
	byCPU, byNet summary
	positions    []spec.KeyPos // scratch space
}

// Record charges a command to its keys, in equal parts. took is its run time, or 0 if that was not
// measured. As in Redis, commands without keys are ignored, and all databases count as one.
func (r *Run) Record(decl *spec.Command, args [][]byte, took time.Duration, replyBytes int) {
	cost := Cost{Micros: took.Microseconds(), Bytes: requestSize(args) + int64(replyBytes)}
	if cost.Micros == 0 {
		cost.Micros = 1 + cost.Bytes/bytesPerMicrosecond
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	report := &r.report
	if r.positions, _ = spec.Keys(r.positions[:0], decl, args); len(r.positions) == 0 || !report.Active {
		return
	}
	report.All.add(cost)
	if len(report.Slots) > 0 {
		if _, selected := slices.BinarySearch(report.Slots, resp.Slot(args[r.positions[0].Pos])); !selected {
			return
		}
	}
	if report.Selected.add(cost); rand.N(report.Sample) != 0 {
		return
	}
	report.Sampled.add(cost)
	n := int64(len(r.positions))
	for _, p := range r.positions {
		if report.CPU {
			r.byCPU.add(args[p.Pos], cost.Micros*int64(time.Microsecond)/n)
		}
		if report.Net {
			r.byNet.add(args[p.Pos], cost.Bytes/n)
		}
	}
}

func (r *Run) readClocks(system, user time.Duration) {
	r.report.Elapsed, r.report.System, r.report.User = time.Since(r.began), system-r.system, user-r.user
}

// requestSize returns the size of a command in RESP form.
func requestSize(args [][]byte) int64 {
	var digits [20]byte
	header := func(n int) int { return len("$\r\n") + len(strconv.AppendInt(digits[:0], int64(n), 10)) }
	size := header(len(args))
	for _, a := range args {
		size += header(len(a)) + len(a) + len("\r\n")
	}
	return int64(size)
}
