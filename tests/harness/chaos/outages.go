//go:build linux

package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// UsualOutage is the goal for the 99th percentile of the outages.
const UsualOutage = 3 * time.Second

// An Outage is the longest time without a write and a read through some member of a majority, under permanent faults.
type Outage struct {
	Kinds   []string // of the permanent faults
	Faults  string   // a description
	Longest time.Duration
}

// Outages is a list with one Outage for each group and step.
type Outages []Outage

// String returns a table of the outages by kind of fault. An outage counts for each of its kinds.
func (all Outages) String() string {
	if len(all) == 0 {
		return ""
	}
	const total = "(all)"
	byKind := map[string][]time.Duration{}
	for _, o := range all {
		for _, kind := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(o.Kinds, []string{total})))) {
			byKind[kind] = append(byKind[kind], o.Longest)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "time without writes, to %s:\n  %-14s %5s %7s %7s %7s\n", probeInterval, "permanent", "times", "median", "p99", "max")
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		times := slices.Sorted(slices.Values(byKind[kind]))
		percentile := func(p int) float64 { return times[(p*len(times)+99)/100-1].Seconds() }
		fmt.Fprintf(&b, "  %-14s %5d %6.1fs %6.1fs %6.1fs\n", kind, len(times), percentile(50), percentile(99), percentile(100))
	}
	return b.String()
}

// Check returns an error if more than one outage in a hundred, rounded up, exceeds UsualOutage.
func (all Outages) Check() error {
	var long []string
	for _, o := range all {
		if o.Longest > UsualOutage {
			long = append(long, fmt.Sprintf("\n  %.1fs with %s", o.Longest.Seconds(), o.Faults))
		}
	}
	if len(long) <= (len(all)+99)/100 {
		return nil
	}
	return fmt.Errorf("%d of %d outages exceed %s:%s", len(long), len(all), UsualOutage, strings.Join(long, ""))
}

// Brief returns the outages in one line.
func (all Outages) Brief() string {
	var texts []string
	for _, o := range all {
		texts = append(texts, fmt.Sprintf("%s %.1fs", strings.Join(o.Kinds, "+"), o.Longest.Seconds()))
	}
	return strings.Join(texts, ", ")
}
