//go:build linux

package report

import (
	"fmt"

	"github.com/raftkv/raftkv/tests/harness/bench"
)

func scaling(res *bench.Results) *table {
	t := &table{
		title:  "Several groups of three nodes; × is the ratio to one unsharded group",
		header: []string{"", "1 group", "2 groups", "×", "4 groups", "×", "goal"},
		notes: []string{
			"Medians over the rounds. For CPU time, the groups get the same load one after another, because they share the cores.",
			"With limited disks, all groups are loaded at once. The limit applies to the log, not to snapshots.",
			"Memory is that of the largest node, after one loaded group has grown without a restart.",
		},
	}
	for _, s := range res.Scaling {
		row := []string{s.What, short(bench.Median(s.Rounds[1]))}
		for _, groups := range []int{2, 4} {
			if r, ok := s.Ratio(groups); ok {
				row = append(row, short(bench.Median(s.Rounds[groups])), fmt.Sprintf("%.2f", r))
			} else {
				row = append(row, none, none)
			}
		}
		t.add(append(row, s.Goal)...)
	}
	return t
}
