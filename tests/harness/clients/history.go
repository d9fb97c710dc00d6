//go:build linux

package clients

import (
	"slices"
	"strconv"
	"time"
)

// A client is steady when so many writes in a row went well, and the last one not long ago.
const (
	steadyWrites = 10
	steadyWithin = 2 * time.Second
)

// The goal is no error, and no pause longer than this.
const goalPause = time.Second

// answer is how one write ended.
type answer struct {
	at  time.Time
	err string // empty if it was acknowledged
}

// history has the answers of one driver. The position of each is the number that it wrote.
type history []answer

// Outcome is what one program saw of a fault.
type Outcome struct {
	Version string // of the library
	Broken  error  // a feature failed, and nothing was measured

	Errors     int
	FirstError string
	Pause      time.Duration // the longest time without an acknowledged write
	Recovered  bool          // if not, the pause had not ended yet
	Lost       int           // writes that were acknowledged, and are not there
	Twice      int           // writes that are there more than once
}

// Met says whether the goal is met.
func (o *Outcome) Met() bool {
	return o.Broken == nil && o.Recovered && o.Errors == 0 && o.Pause <= goalPause && o.Lost == 0
}

// steady says whether the client has been writing without errors of late, and after since.
func (h history) steady(since, now time.Time) bool {
	if len(h) < steadyWrites || now.Sub(h[len(h)-1].at) > steadyWithin {
		return false
	}
	return !slices.ContainsFunc(h[len(h)-steadyWrites:], func(a answer) bool { return a.err != "" || a.at.Before(since) })
}

// judge measures the time from the fault to the end. stored is what the server has afterwards.
func (h history) judge(fault, end time.Time, stored []string) *Outcome {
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
