//go:build linux

package clients

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// A client is steady after this many consecutive successful writes, if the last was recent.
const (
	steadyWrites = 10
	steadyWithin = 2 * time.Second
)

// The goal is no error, and no pause longer than this.
const goalPause = time.Second

// answer is the result of one write.
type answer struct {
	at  time.Time
	err string // empty if it was acknowledged
}

// history holds one driver's results, indexed by the number written.
type history []answer

// Outcome is the effect of a fault on one client.
type Outcome struct {
	Version string // of the library
	Broken  error  // a feature failed, and nothing was measured

	Errors     int
	FirstError string
	LastError  string
	Pause      time.Duration // the longest time without an acknowledged write
	Recovered  bool          // if false, Pause is a lower bound
	Lost       int           // acknowledged writes that are missing
	Twice      int           // duplicated writes
}

// Met reports whether the goal is met.
func (o *Outcome) Met() bool {
	return o.Broken == nil && o.Recovered && o.Errors == 0 && o.Pause <= goalPause && o.Lost == 0
}

// median returns the outcome with the median pause. So that no failure is hidden, the result has the highest counts of
// lost and duplicated writes among all outcomes, and is broken if any outcome is.
func median(outcomes []*Outcome) *Outcome {
	slices.SortFunc(outcomes, func(a, b *Outcome) int { return cmp.Compare(a.Pause, b.Pause) })
	m := *outcomes[len(outcomes)/2]
	for _, o := range outcomes {
		m.Broken, m.Lost, m.Twice = cmp.Or(m.Broken, o.Broken), max(m.Lost, o.Lost), max(m.Twice, o.Twice)
	}
	return &m
}

// steady reports whether the client has recently been writing without errors, after since.
func (h history) steady(since, now time.Time) bool {
	if len(h) < steadyWrites || now.Sub(h[len(h)-1].at) > steadyWithin {
		return false
	}
	return !slices.ContainsFunc(h[len(h)-steadyWrites:], func(a answer) bool { return a.err != "" || a.at.Before(since) })
}

// outcome evaluates the interval from fault to end. stored is the server's data afterwards.
func (h history) outcome(fault, end time.Time, stored []string) *Outcome {
	times := map[string]int{}
	o := &Outcome{Recovered: h.steady(fault, end)}
	for _, number := range stored {
		if times[number]++; times[number] == 2 {
			o.Twice++
		}
	}
	last := fault // of the last acknowledgement
	for number, a := range h {
		if a.err != "" {
			if o.Errors++; o.Errors == 1 {
				o.FirstError = a.err
			}
			o.LastError = a.err
			continue
		}
		if times[strconv.Itoa(number)] == 0 {
			o.Lost++
		}
		if a.at.After(fault) {
			o.Pause = max(o.Pause, a.at.Sub(last))
		}
		last = a.at
	}
	o.Pause = max(o.Pause, end.Sub(last))
	return o
}
