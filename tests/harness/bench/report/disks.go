//go:build linux

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// diskTables returns all tables about one disk.
func diskTables(d *bench.Disk) []*table {
	return slices.Concat([]*table{rates(d)}, ratios(d), []*table{requestCosts(d)})
}

// speedOnDisks writes the summary blocks: the ratios on each disk, and the costs on the first.
func speedOnDisks(w io.Writer, res *bench.Results) {
	if len(res.Disks) == 0 {
		return
	}
	var all []*table
	for i := range res.Disks {
		all = append(all, ratios(&res.Disks[i])...)
	}
	block(w, "speed on disks", &res.Conditions, all...)
	block(w, "cost of a request", &res.Conditions, requestCosts(&res.Disks[0]))
}

// measuredSystems returns the systems that have results, RaftKV first.
func measuredSystems(d *bench.Disk) []string {
	return slices.DeleteFunc(slices.Clone(bench.DiskSystems), func(system string) bool {
		return !slices.ContainsFunc(d.Shapes, func(r bench.ShapeResult) bool { return r.System == system })
	})
}

func rates(d *bench.Disk) *table {
	t := &table{title: "Replies per second (p50 in ms), " + d.Description(), header: []string{"shape"}}
	for _, system := range measuredSystems(d) {
		t.header = append(t.header, names[system])
	}
	t.header = append(t.header, "ratio to Redis always in each round")
	for _, shape := range shapesOf(d.Shapes, "") {
		row := []string{shape}
		for _, system := range measuredSystems(d) {
			row = append(row, reached(bench.Find(d.Shapes, shape, system)))
		}
		each := bench.Find(d.Shapes, shape, peers.RaftKV).Ratios(bench.Find(d.Shapes, shape, peers.RedisAlways))
		t.add(append(row, strings.Trim(fmt.Sprintf("%.2f", each), "[]"))...)
	}
	return t
}

// ratios returns one table for the single Redis and one for the other peers. A combined table would
// be wider than a terminal.
func ratios(d *bench.Disk) []*table {
	first := &table{
		title:  fmt.Sprintf("Ratios, %s; median of %d rounds (lowest–highest)", d.Description(), len(d.Shapes[0].Rounds)),
		header: []string{"load", "RaftKV per second"},
	}
	all, others := []*table{first}, measuredSystems(d)[1:]
	compare(first, d, others[:min(1, len(others))])
	if len(others) > 1 {
		all = append(all, &table{title: "The same beside the other peers", header: []string{"load"}})
		compare(all[1], d, others[1:])
	}
	return all
}

// compare adds a row for each load, and columns for some peers.
func compare(t *table, d *bench.Disk, with []string) {
	own := len(t.header)
	for i, shape := range shapesOf(d.Shapes, "") {
		ours := bench.Find(d.Shapes, shape, peers.RaftKV)
		row := []string{ours.Shape.Description(), perSecond(ours)}[:own]
		for _, peer := range with {
			heads, cells := []string{"to " + names[peer]}, []string{spread(ours.Ratios(bench.Find(d.Shapes, shape, peer)))}
			if _, hasGoals := d.Limit(d.Shapes[0].Shape.Name, peer); hasGoals {
				heads, cells = append(heads, "goal"), append(cells, ratio(d.Limit(shape, peer)))
			}
			if row = append(row, cells...); i == 0 {
				t.header = append(t.header, heads...)
			}
		}
		t.add(row...)
	}
}

// spread formats the median and range of ratios.
func spread(ratios []float64) string {
	if len(ratios) == 0 {
		return none
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", bench.Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

func requestCosts(d *bench.Disk) *table {
	t := &table{
		title:  "CPU time in µs (user + system), context switches and system calls per request, " + d.Description(),
		header: []string{"load", "process", "CPU", "switches", "calls"},
		notes:  []string{"Snapshots count for RaftKV; the child that rewrites Redis's file does not count."},
	}
	for _, shape := range shapesOf(d.Shapes, "") {
		words := bench.Find(d.Shapes, shape, peers.RaftKV).Shape.Description()
		for _, system := range []string{peers.RaftKV, peers.RedisAlways} {
			r := bench.Find(d.Shapes, shape, system)
			for i, c := range r.Costs() {
				calls := none
				if i < len(r.Calls) {
					calls = small(r.Calls[i])
				}
				t.add(words, process(system, i), fmt.Sprintf("%s (%s + %s)", short(c.CPU), short(c.User), short(c.CPU-c.User)), small(c.Switches), calls)
				words = ""
			}
		}
	}
	return t
}

// small is like short, with one more digit for values below 1.
func small(value float64) string {
	if value < 1 {
		return fmt.Sprintf("%.3f", value)
	}
	return short(value)
}

// process names the nth process of a system.
func process(system string, nth int) string {
	switch {
	case system != peers.RaftKV:
		return names[system]
	case nth == 0:
		return "leader"
	}
	return "follower"
}

func idleUsage(res *bench.Results) *table {
	t := &table{title: "At rest", header: []string{"process", "context switches a second", "share of a core"}}
	for i, r := range res.Rest {
		t.add(process(r.System, i), thousands(r.Switches), fmt.Sprintf("%.2f %%", 100*r.Busy))
	}
	return t
}
