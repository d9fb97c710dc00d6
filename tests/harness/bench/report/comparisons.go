//go:build linux

package report

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// names are the names of the systems in tables.
var names = map[string]string{
	peers.RaftKV: "RaftKV", bench.Baseline: "baseline", peers.RedisAlways: "Redis 7.0", peers.RedisWait: "Redis with WAIT 2",
	peers.Redis8: "Redis 8.8", peers.Valkey9: "Valkey 9.1", peers.Kvrocks: "Kvrocks", peers.Etcd: "etcd", peers.Echo: "bare redcon",
	bench.Untiered: "without tiering", peers.RedisRaft: "RedisRaft",
}

const legend = "Medians of the rounds, except for CPU per request, which is a mean; in parentheses, the lowest and the highest round. " +
	"A ratio is RaftKV's figure relative to the column before it. " +
	"Goals marked × are ratios to the system that they name, and otherwise to Redis 7.0 or to the only other system in a table."

// tables groups the comparisons by their titles.
func tables(res *bench.Results) (all []*table) {
	for _, c := range res.Comparisons {
		if !slices.ContainsFunc(all, func(t *table) bool { return t.title == c.Table }) {
			all = append(all, tableOf(slices.DeleteFunc(slices.Clone(res.Comparisons), func(other bench.Comparison) bool { return other.Table != c.Table })))
		}
	}
	if len(all) > 0 {
		all[len(all)-1].notes = []string{legend}
	}
	return all
}

// tableOf returns a table with columns for the systems that the rows have measured.
func tableOf(rows []bench.Comparison) *table {
	t := &table{title: rows[0].Table, header: []string{"", "rounds", names[peers.RaftKV]}}
	var others []string
	for _, system := range bench.Systems[1:] {
		if slices.ContainsFunc(rows, func(c bench.Comparison) bool { return c.Rounds[system] != nil }) {
			others, t.header = append(others, system), append(t.header, names[system], "ratio")
		}
	}
	t.header = append(t.header, "goal", "met")
	for _, c := range rows {
		cells := []string{c.What, fmt.Sprint(len(c.Rounds[peers.RaftKV])), withRange(c.Figure(peers.RaftKV))}
		for _, system := range others {
			figure := none
			if e, ok := c.Figure(system); ok {
				figure = short(e.Value)
			}
			cells = append(cells, figure, withRange(c.Ratio(system)))
		}
		t.add(append(cells, goal(&c), verdict(&c))...)
	}
	return t
}

func withRange(e bench.Estimate, ok bool) string {
	switch {
	case !ok:
		return none
	case e.Low == e.High:
		return short(e.Value)
	}
	return fmt.Sprintf("%s (%s–%s)", short(e.Value), short(e.Low), short(e.High))
}

func goal(c *bench.Comparison) string {
	if c.Goal == 0 {
		return none
	}
	sign, unit := "≤", "×"
	if c.Higher {
		sign = "≥"
	}
	if c.Absolute {
		unit = ""
	} else if c.Versus == bench.Baseline || c.Versus == bench.Untiered {
		unit += " " + names[c.Versus]
	}
	return fmt.Sprintf("%s %g%s", sign, c.Goal, unit)
}

func verdict(c *bench.Comparison) string {
	switch met, ok := c.Met(); {
	case !ok:
		return none
	case met:
		return "yes"
	}
	return "NO"
}
