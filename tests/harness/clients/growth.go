//go:build linux

package clients

import (
	"fmt"
	"io"
	"slices"
	"time"
)

// goalMovePause is the goal for the longest pause of a moving slot.
const goalMovePause = 20 * time.Millisecond

// Growth is the result of Grow.
type Growth struct {
	Rows       []GrowthRow
	Rebalances []Rebalance
	Pauses     []time.Duration // of each completed move, sorted
	MaxPause   time.Duration   // from RAFT.GROUP LIST, which includes canceled moves
	Intact     int             // loaded keys that were verified at the end

	Kills, KillsInMoves int // of leaders; the second counts those while slots were moving
}

// GrowthRow is the result of one driver.
type GrowthRow struct {
	Row
	Late   bool // the driver started when the cluster had three groups
	Writes int
}

// Rebalance describes the moves after one change to the number of groups.
type Rebalance struct {
	Name  string
	Bytes int64 // may lack the last 50 ms of a removed group
	Took  time.Duration
}

// Print writes the results in Markdown.
func (g *Growth) Print(w io.Writer) {
	fmt.Fprintln(w, "\n| client | mode | groups | writes | errors | pause | lost | twice | first error |\n|---|---|---|--:|--:|--:|--:|--:|---|")
	for _, r := range g.Rows {
		groups := "1, 3, 1"
		if r.Late {
			groups = "3, 1"
		}
		fmt.Fprintf(w, "| %s | %s | %s | %d | %s | %s |\n", r.name(), r.Mode, groups, r.Writes, cells(r.Ours), quoted(r.Ours.FirstError))
	}
	fmt.Fprintf(w, "\nAll %d loaded keys are intact.\n", g.Intact)
	if g.Kills > 0 {
		fmt.Fprintf(w, "%d leaders were killed, %d of them while slots moved.\n", g.Kills, g.KillsInMoves)
		return
	}
	fmt.Fprintln(w, "\n| groups | MB moved | seconds | MB/s |\n|---|--:|--:|--:|")
	for _, r := range g.Rebalances {
		mb := float64(r.Bytes) / 1e6
		fmt.Fprintf(w, "| %s | %.0f | %.1f | %.1f |\n", r.Name, mb, r.Took.Seconds(), mb/r.Took.Seconds())
	}
	if n := len(g.Pauses); n > 0 {
		ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
		within, _ := slices.BinarySearch(g.Pauses, goalMovePause+1)
		fmt.Fprintf(w, "\nPause of a moving slot: median %.1f ms, p90 %.1f ms, longest %.1f ms; %d of %d moves meet the goal of %s.\n",
			ms(g.Pauses[n/2]), ms(g.Pauses[n*9/10]), ms(max(g.Pauses[n-1], g.MaxPause)), within, n, goalMovePause)
	}
}

// Failures describes each driver that saw an error, stalled, or had a write lost or duplicated. A Sentinel
// client talks to the leader, so a kill may fail its write in flight, or make the library repeat it.
func (g *Growth) Failures() (all []string) {
	for _, r := range g.Rows {
		if o := r.Ours; o.Lost > 0 || !o.Recovered || r.Mode != Sentinel && o.Errors+o.Twice > 0 {
			all = append(all, fmt.Sprintf("%s, %s, grow: %+v", r.name(), r.Mode, *o))
		}
	}
	return all
}
