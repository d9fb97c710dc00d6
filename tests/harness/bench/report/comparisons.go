//go:build linux

package report

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

var comparisonNotes = []string{
	"All peers sync every write. The second peer is Redis 8.8 or Valkey 9.1, whichever is better in the row. Goals marked × are ratios to Redis 7.0.",
	"CPU time includes all threads, io_uring's workers, snapshots and the child that rewrites Redis's AOF. It excludes the client and the kernel's journal and writeback threads.",
}

// comparisons returns the tables of the parts "requests", "bulk", "density", "documents" and "search".
func comparisons(res *bench.Results) (all []*table) {
	header := []string{"", "RaftKV", "Redis 7.0", "ratio", "second peer", "ratio", "goal", "met"}
	baseline := slices.ContainsFunc(res.Comparisons, func(c bench.Comparison) bool { return c.Rounds[bench.Baseline] != nil })
	if baseline {
		header = append(header, "baseline", "ratio")
	}
	for _, c := range res.Comparisons {
		i := slices.IndexFunc(all, func(t *table) bool { return t.title == c.Table })
		if i < 0 {
			i, all = len(all), append(all, &table{title: c.Table, header: header})
		}
		all[i].add(comparisonRow(&c)[:len(header)]...)
	}
	if len(all) > 0 {
		rounds := fmt.Sprintf("Medians of %d rounds, except for CPU times, which are means; in parentheses, the lowest and the highest round.",
			maxRounds(res.Comparisons))
		all[len(all)-1].notes = append([]string{rounds}, comparisonNotes...)
	}
	return all
}

func maxRounds(rows []bench.Comparison) (rounds int) {
	for _, c := range rows {
		rounds = max(rounds, len(c.Rounds[peers.RaftKV]))
	}
	return rounds
}

func comparisonRow(c *bench.Comparison) []string {
	figure := func(system string) string {
		if e, ok := c.Figure(system); ok {
			return short(e.Value)
		}
		return none
	}
	ours, second, goal, met := figure(peers.RaftKV), none, none, none
	if c.Absolute {
		ours = estimate(c.Figure(peers.RaftKV))
	}
	if peer := c.SecondPeer(); peer != "" {
		second = fmt.Sprintf("%s (%s)", figure(peer), names[peer])
	}
	if c.Goal != 0 {
		goal = fmt.Sprintf("%s %g", map[bool]string{true: "≥", false: "≤"}[c.Higher], c.Goal)
		if !c.Absolute {
			goal += "×"
		}
	}
	if yes, ok := c.Met(); ok {
		met = yesOrNo(yes)
	}
	return []string{
		c.What, ours, figure(peers.RedisAlways), estimate(c.Ratio(peers.RedisAlways)), second, estimate(c.Ratio(c.SecondPeer())), goal, met,
		figure(bench.Baseline), estimate(c.Ratio(bench.Baseline)),
	}
}

func estimate(e bench.Estimate, ok bool) string {
	if !ok {
		return none
	}
	return fmt.Sprintf("%s (%s–%s)", short(e.Value), short(e.Low), short(e.High))
}
