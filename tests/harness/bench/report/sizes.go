//go:build linux

package report

import (
	"fmt"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// memoryVersusRedis compares memory when idle, under overwrites and after a restart.
func memoryVersusRedis(res *bench.Results) *table {
	t := &table{title: "Resident memory of the largest node, in MB", header: []string{"state", "RaftKV", "Redis always", "ratio"}}
	add := func(state string, bytes map[string]int64) {
		ours, redis := bytes[peers.RaftKV], bytes[peers.RedisAlways]
		if ours > 0 && redis > 0 {
			t.add(state, megabytes(ours), megabytes(redis), ratio(float64(ours)/float64(redis), true))
		}
	}
	atRest, steady, highest, restarted := map[string]int64{}, map[string]int64{}, map[string]int64{}, map[string]int64{}
	var small, rewritten string
	for _, m := range res.Memory {
		atRest[m.System], small = m.Resident, thousands(float64(m.Keys))+" values of 64 B, at rest"
	}
	for _, o := range res.Overwritten {
		steady[o.System], highest[o.System], restarted[o.System] = o.Steady, o.Highest, o.Restarted
		rewritten = fmt.Sprintf("%s values of %d B, overwritten all the time", thousands(float64(o.Keys)), o.Size)
	}
	add(small, atRest)
	add(rewritten, steady)
	add("the highest meanwhile", highest)
	add("after a restart", restarted)
	if len(res.Overwritten) == 2 {
		t.notes = []string{fmt.Sprintf("RaftKV took %s SETs a second, Redis %s. The child that rewrites Redis's file does not count.",
			thousands(res.Overwritten[0].PerSecond), thousands(res.Overwritten[1].PerSecond))}
	}
	return t
}

func growth(res *bench.Results) *table {
	t := &table{
		title:  "Figures at the usual size and at a larger one",
		header: []string{"what grows", "figure", "system", "usual", "larger", "ratio", "slope"},
		notes: []string{"A slope of 0 means that a figure stays, 1 that it grows like the size. " +
			"With keys and members, 50 clients send pipelines of 16."},
	}
	last := ""
	for i := range res.Growth {
		g := &res.Growth[i]
		grows := ""
		if g.Of != last {
			last, grows = g.Of, fmt.Sprintf("%s to %s %s", thousands(float64(g.Few)), thousands(float64(g.Many)), g.Of)
		}
		t.add(grows, g.Figure, names[g.System], short(bench.Median(g.AtFew)), short(bench.Median(g.AtMany)), ratio(g.Ratio()), ratio(g.Slope()))
	}
	return t
}
