package keycost

import (
	"cmp"
	"slices"
	"time"
)

// A Report is the result of a run. The field names are part of the wire format.
type Report struct {
	Options
	Active       bool
	Elapsed      time.Duration
	System, User time.Duration // the CPU time of the whole process
	// All covers all commands with keys, Selected those in Options.Slots, and Sampled those of
	// Selected that were charged to their keys.
	All, Selected, Sampled Cost
	ByCPU, ByNet           []Key // heaviest first; in nanoseconds and bytes
}

// Cost is the CPU time and network traffic of commands.
type Cost struct{ Micros, Bytes int64 }

func (c *Cost) add(other Cost) {
	c.Micros += other.Micros
	c.Bytes += other.Bytes
}

// A Key is a key with the cost that was charged to it.
type Key struct {
	Name   string
	Weight int64
}

// Merge adds up the reports of the latest run, and keeps Options.Count keys per metric. A node that
// missed the start of that run is left out.
func Merge(reports []Report) (sum Report) {
	for _, r := range reports {
		if r.Start > sum.Start {
			sum.Options = r.Options
		}
	}
	byCPU, byNet := map[string]int64{}, map[string]int64{}
	for _, r := range reports {
		if r.Start != sum.Start {
			continue
		}
		sum.Active, sum.Elapsed = sum.Active || r.Active, max(sum.Elapsed, r.Elapsed)
		sum.System += r.System
		sum.User += r.User
		sum.All.add(r.All)
		sum.Selected.add(r.Selected)
		sum.Sampled.add(r.Sampled)
		for _, k := range r.ByCPU {
			byCPU[k.Name] += k.Weight
		}
		for _, k := range r.ByNet {
			byNet[k.Name] += k.Weight
		}
	}
	sum.ByCPU, sum.ByNet = rank(byCPU, sum.Count), rank(byNet, sum.Count)
	return sum
}

// rank returns the n heaviest keys.
func rank(weights map[string]int64, n int) []Key {
	keys := make([]Key, 0, len(weights))
	for name, weight := range weights {
		keys = append(keys, Key{name, weight})
	}
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(cmp.Compare(b.Weight, a.Weight), cmp.Compare(a.Name, b.Name)) })
	return keys[:min(n, len(keys))]
}
