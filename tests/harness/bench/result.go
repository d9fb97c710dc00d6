//go:build linux

package bench

import (
	"fmt"
	"slices"
	"time"
)

// Results are all measurements of a run. Fields of parts that did not run are empty.
type Results struct {
	Conditions  Conditions       `json:"conditions"`
	Comparisons []Comparison     `json:"comparisons,omitempty"`
	Shapes      []ShapeResult    `json:"shapes,omitempty"`
	Disks       []Disk           `json:"disks,omitempty"`
	Rest        []IdleUsage      `json:"rest,omitempty"`
	Costs       []ShapeResult    `json:"costs,omitempty"`
	Syncs       []Syncs          `json:"syncs,omitempty"`
	Memory      []MemoryUse      `json:"memory,omitempty"`
	Overwritten []Overwritten    `json:"overwritten,omitempty"`
	Cold        []ColdStart      `json:"cold,omitempty"`
	Snapshots   []SnapshotLoad   `json:"snapshots,omitempty"`
	Failovers   []Failover       `json:"failovers,omitempty"`
	Around      []Point          `json:"around,omitempty"` // writes around a kill -9 of the leader
	Growth      []Growth         `json:"growth,omitempty"`
	Scaling     []Scaling        `json:"scaling,omitempty"`
	Encrypted   []Encrypted      `json:"encrypted,omitempty"`
	Elsewhere   []FollowerResult `json:"elsewhere,omitempty"`
	Waiting     []Waiting        `json:"waiting,omitempty"`
	Known       []KnownScripts   `json:"known_scripts,omitempty"`
	LeftOut     []string         `json:"left_out,omitempty"` // what could not run, and why
	Failed      []string         `json:"failed,omitempty"`   // parts that ended with an error
}

// Round is one measurement of a shape. Latencies are in milliseconds; with
// pipelines they are those of a whole pipeline.
type Round struct {
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
	// CPU is how many seconds all of the server's processes took per 100,000 requests.
	CPU float64 `json:"cpu_s_per_100k"`
	// Written is how many bytes all of the server's processes wrote to disks per request.
	Written float64 `json:"bytes_written_per_request"`
	// Costs holds the cost of each process, leader first. Only the part "disks" has them.
	Costs []Cost `json:"costs,omitempty"`
}

// ShapeResult is the result of one system in one shape.
type ShapeResult struct {
	Shape  Shape   `json:"shape"`
	System string  `json:"system"`
	Rounds []Round `json:"rounds,omitempty"`
	// Calls are the system calls per request of each process, leader first, if they were counted.
	Calls []float64 `json:"calls_per_request,omitempty"`
}

// PerSecond returns the median throughput, or 0 if there is none.
func (r *ShapeResult) PerSecond() float64 {
	return r.Median(func(r Round) float64 { return r.PerSecond })
}

// Median returns the median of a value over the rounds, or 0 if there are none.
func (r *ShapeResult) Median(of func(Round) float64) float64 {
	if r == nil {
		return 0
	}
	return Median(each(r.Rounds, of))
}

// Ratio returns the median of the ratios between back-to-back rounds. ok is false if either result
// has no rounds.
func (r *ShapeResult) Ratio(other *ShapeResult) (ratio float64, ok bool) {
	if r == nil || other == nil {
		return 0, false
	}
	return ratioOf(r.Rounds, other.Rounds)
}

// Ratios returns the per-round ratios behind Ratio.
func (r *ShapeResult) Ratios(other *ShapeResult) []float64 {
	if r == nil || other == nil {
		return nil
	}
	return ratiosOf(r.Rounds, other.Rounds)
}

func ratioOf(rounds, others []Round) (ratio float64, ok bool) {
	ratios := ratiosOf(rounds, others)
	return Median(ratios), len(ratios) > 0
}

func ratiosOf(rounds, others []Round) (ratios []float64) {
	for i := range min(len(rounds), len(others)) {
		if others[i].PerSecond > 0 {
			ratios = append(ratios, rounds[i].PerSecond/others[i].PerSecond)
		}
	}
	return ratios
}

// Find returns a system's result for the shape with this name, or nil.
func Find(results []ShapeResult, shape, system string) *ShapeResult {
	for i := range results {
		if results[i].Shape.Name == shape && results[i].System == system {
			return &results[i]
		}
	}
	return nil
}

// Syncs is the number of disk syncs, counted in a separate run under strace.
type Syncs struct {
	System    string  `json:"system"`
	Shape     string  `json:"shape"`
	PerSecond float64 `json:"writes_per_second"`
	Syncs     float64 `json:"syncs_per_second"`
}

// MemoryUse is the memory of a system's largest process, in bytes.
type MemoryUse struct {
	System    string `json:"system"`
	Keys      int    `json:"keys"`
	Empty     int64  `json:"empty"`    // resident before the load
	Resident  int64  `json:"resident"` // idle, after the load
	Anonymous int64  `json:"anonymous"`
	Peak      int64  `json:"peak"`
}

// PerKey is resident memory per key, in bytes.
func (m *MemoryUse) PerKey() float64 { return float64(m.Resident) / float64(m.Keys) }

// ColdStart is how long a system takes from the start of its processes to the first
// acknowledged SET, in seconds, after kill -9.
type ColdStart struct {
	System string `json:"system"`
	// State describes the data on disk.
	State   string    `json:"state"`
	Keys    int       `json:"keys"`
	Seconds []float64 `json:"seconds"`
}

// SnapshotLoad holds write latencies at a fixed rate, in milliseconds by round, with and without a
// snapshot in progress.
type SnapshotLoad struct {
	System  string         `json:"system"`
	Keys    int            `json:"keys"`
	Rate    int            `json:"rate"`
	Without []Distribution `json:"without"`
	With    []Distribution `json:"with"`
	// Took is how long each snapshot took, in seconds.
	Took []float64 `json:"took_s"`
}

// Distribution is a distribution of latencies, in milliseconds.
type Distribution struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50"`
	P99   float64 `json:"p99"`
	P999  float64 `json:"p999"`
	Max   float64 `json:"max"`
	// Curve has a latency for each of Quantiles.
	Curve []float64 `json:"curve"`
}

// Failover records the effect of stopping the leader on writes, in milliseconds.
type Failover struct {
	System string `json:"system"`
	Signal string `json:"signal"` // kill -9 or SIGTERM
	// Next is the time from the signal to the first write that another node acknowledged. For
	// etcd, whose followers forward writes, it is the time to the first write that was sent
	// after the signal.
	Next []float64 `json:"next_ms"`
	// Gap is the longest time without an acknowledgement.
	Gap []float64 `json:"gap_ms"`
	// The results of a concurrent go-redis ClusterClient with default options, if one ran.
	Calls   int      `json:"client_calls,omitempty"`
	Errors  []string `json:"client_errors,omitempty"`
	Slowest float64  `json:"client_slowest_ms,omitempty"`
}

// Point is a write: when it was due, in seconds after the signal, and how many
// milliseconds later it was acknowledged.
type Point struct {
	At      float64 `json:"at_s"`
	Latency float64 `json:"ms"`
}

// Conditions describes the environment of a run.
type Conditions struct {
	Started    time.Time `json:"started"`
	Took       float64   `json:"took_s"`
	Commit     string    `json:"commit"`
	Go         string    `json:"go"`
	CPU        string    `json:"cpu"`
	Cores      int       `json:"cores"`
	MemoryGB   float64   `json:"memory_gb"`
	Kernel     string    `json:"kernel"`
	Filesystem string    `json:"filesystem"`
	// Fdatasync is the median time of an append of 64 B with fdatasync, in
	// microseconds, before and after the run.
	Fdatasync  [2]float64 `json:"fdatasync_us"`
	Load       float64    `json:"load_average"`
	Hypervisor string     `json:"hypervisor"` // "none" on a real machine
	// Steal is the share of the cores' time during the run that the hypervisor gave to others.
	Steal float64 `json:"steal"`
	// WakeUp is the median time to wake a thread on another core, in microseconds: immediately
	// after it blocks, and after it has slept for a millisecond.
	WakeUp [2]float64 `json:"wake_up_us"`
	// Busy is the share of all cores that other processes used just before the run.
	Busy     float64           `json:"busy"`
	Versions map[string]string `json:"versions"`
	// Idle is the fraction of one core that the servers use without requests, which is how much
	// idle servers disturb a measurement.
	Idle   map[string]float64 `json:"idle,omitempty"`
	Rounds int                `json:"rounds"`
	Quick  bool               `json:"quick"` // reduced sizes for development; figures are unreliable
	Parts  []string           `json:"parts"`
	Flags  []string           `json:"flags,omitempty"` // extra flags of RaftKV's nodes
}

// Warnings lists conditions that make the figures doubtful.
func (c *Conditions) Warnings() (warnings []string) {
	if c.Quick {
		warnings = append(warnings, "quick run: sizes are reduced, so the figures are unreliable")
	}
	if len(c.Flags) > 0 {
		warnings = append(warnings, fmt.Sprintf("RaftKV ran with the extra flags %q", c.Flags))
	}
	if c.Rounds < 3 {
		warnings = append(warnings, "fewer than three rounds: medians are unreliable")
	}
	if c.Busy > 0.1 {
		warnings = append(warnings, "other processes were busy when the run began")
	}
	if c.Steal > 0.05 {
		warnings = append(warnings, "steal time was high")
	}
	if before, after := c.Fdatasync[0], c.Fdatasync[1]; before > 0 && after > 0 && max(before, after) > 1.5*min(before, after) {
		warnings = append(warnings, "disk latency changed significantly during the run")
	}
	return warnings
}

// Quantiles lists the quantiles of Distribution.Curve.
var Quantiles = []float64{0.5, 0.75, 0.9, 0.95, 0.98, 0.99, 0.995, 0.998, 0.999, 0.9995, 0.9998, 0.9999}

// Median returns the middle value, or the mean of the two in the middle, or 0 if there are none.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// Percentile returns the nearest-rank q-quantile of values.
func Percentile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := int(q*float64(len(sorted))+0.999999) - 1
	return sorted[min(max(rank, 0), len(sorted)-1)]
}

// each maps every element to a number.
func each[E any](all []E, of func(E) float64) []float64 {
	out := make([]float64, len(all))
	for i, e := range all {
		out[i] = of(e)
	}
	return out
}
