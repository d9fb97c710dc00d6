//go:build linux

package bench

import (
	"fmt"
	"slices"
	"time"
)

// Results are all measurements of a run.
type Results struct {
	Conditions  Conditions   `json:"conditions"`
	Comparisons []Comparison `json:"comparisons,omitempty"`
	LeftOut     []string     `json:"left_out,omitempty"` // what could not run, and why
	Failed      []string     `json:"failed,omitempty"`   // parts that ended with an error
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
	// Busy is the share of all cores that other processes used just before the run.
	Busy     float64           `json:"busy"`
	Versions map[string]string `json:"versions"`
	Rounds   int               `json:"rounds"` // of the parts that have the fewest
	Quick    bool              `json:"quick"`  // reduced sizes for development; figures are unreliable
	Parts    []string          `json:"parts"`
	Flags    []string          `json:"flags,omitempty"` // extra flags of RaftKV's nodes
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

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
