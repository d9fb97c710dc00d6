//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Baseline names a second RaftKV binary, such as an older build, in results.
const Baseline = "baseline"

// Untiered names the binary under test without data tiering, in results where RaftKV runs with it.
const Untiered = "untiered"

// Systems lists the systems in the order of the tables' columns.
var Systems = []string{peers.RaftKV, Baseline, Untiered, peers.RedisAlways, peers.RedisWait, peers.Redis8, peers.RedisRaft, peers.Valkey9, peers.Kvrocks, peers.Etcd, peers.Echo}

// Comparison is one figure, measured on several systems in interleaved rounds.
type Comparison struct {
	Table string `json:"table"` // the title that it shares with related rows
	What  string `json:"what"`
	// Higher is set if higher values are better.
	Higher bool `json:"higher_is_better"`
	// Mean is set for costs, which are averaged: a median would hide the rounds that pay for a
	// snapshot or a rewrite.
	Mean bool `json:"mean"`
	// Goal limits the ratio to the system Versus, or RaftKV's own figure if Absolute is set. It is 0 if
	// there is no goal.
	Goal     float64 `json:"goal"`
	Absolute bool    `json:"absolute"`
	Versus   string  `json:"versus,omitempty"` // Redis 7.0 if empty
	// Rounds holds each system's values by round. A failed measurement is 0.
	Rounds map[string][]float64 `json:"rounds"`
}

// Estimate is a figure with its lowest and highest value in a single round.
type Estimate struct{ Value, Low, High float64 }

// record stores a value, and adds the row to the results if it is new.
func (r *Results) record(row Comparison, system string, round int, value float64) {
	i := slices.IndexFunc(r.Comparisons, func(c Comparison) bool { return c.Table == row.Table && c.What == row.What })
	if i < 0 {
		row.Rounds = map[string][]float64{}
		i, r.Comparisons = len(r.Comparisons), append(r.Comparisons, row)
	}
	values := r.Comparisons[i].Rounds[system]
	for len(values) <= round {
		values = append(values, 0)
	}
	values[round] = value
	r.Comparisons[i].Rounds[system] = values
}

// Figure returns a system's result. ok is false if it was not measured.
func (c *Comparison) Figure(system string) (e Estimate, ok bool) {
	values := slices.DeleteFunc(slices.Clone(c.Rounds[system]), func(v float64) bool { return v == 0 })
	if len(values) == 0 {
		return e, false
	}
	e = Estimate{Median(values), slices.Min(values), slices.Max(values)}
	if c.Mean {
		e.Value = total(values) / float64(len(values))
	}
	return e, true
}

// Ratio returns RaftKV's result relative to a system's, over the rounds that measured both: the
// median of the rounds' ratios, or the ratio of the means if Mean is set.
func (c *Comparison) Ratio(system string) (e Estimate, ok bool) {
	var ours, theirs, ratios []float64
	for i := range min(len(c.Rounds[peers.RaftKV]), len(c.Rounds[system])) {
		if a, b := c.Rounds[peers.RaftKV][i], c.Rounds[system][i]; a != 0 && b != 0 {
			ours, theirs, ratios = append(ours, a), append(theirs, b), append(ratios, a/b)
		}
	}
	if len(ratios) == 0 {
		return e, false
	}
	e = Estimate{Median(ratios), slices.Min(ratios), slices.Max(ratios)}
	if c.Mean {
		e.Value = total(ours) / total(theirs)
	}
	return e, true
}

// Met reports whether the goal is met. ok is false if there is no goal or no result to judge.
func (c *Comparison) Met() (met, ok bool) {
	e, ok := c.Ratio(cmp.Or(c.Versus, peers.RedisAlways))
	if c.Absolute {
		e, ok = c.Figure(peers.RaftKV)
	}
	if !ok || c.Goal == 0 {
		return false, false
	}
	return e.Value == c.Goal || (e.Value > c.Goal) == c.Higher, true
}

// progress formats the results so far on one line.
func (c *Comparison) progress() string {
	var words []string
	for _, system := range Systems {
		if e, ok := c.Figure(system); ok {
			words = append(words, fmt.Sprintf("%s %.2f", system, e.Value))
		}
	}
	return fmt.Sprintf("%s; %s: %s", c.Table, c.What, strings.Join(words, ", "))
}

func total(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}

// inTurn returns the order of a round. Rounds alternate direction to cancel drift in the machine's
// speed.
func inTurn[E any](all []E, round int) []E {
	order := slices.Clone(all)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

// builds returns the RaftKV binaries to measure.
func (r *runner) builds() []string {
	if r.Baseline == "" {
		return []string{peers.RaftKV}
	}
	return []string{peers.RaftKV, Baseline}
}
