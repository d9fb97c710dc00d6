//go:build linux

package main

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// elections counts the elections between the planned failovers. Every election raises the term, even one that the same
// leader wins.
type elections struct {
	term      int64 // after the latest planned failover
	unplanned int64
	periods   []string // those with unplanned elections
}

// endPeriod records the term before a planned failover, or at the end of the run.
func (e *elections) endPeriod(term int64, at time.Duration) {
	if term > e.term {
		e.unplanned += term - e.term
		e.periods = append(e.periods, fmt.Sprintf("from term %d to %d before %s", e.term, term, at.Round(time.Second)))
	}
	e.term = term
}

// report prints the count, and fails unless it is zero.
func (e *elections) report(w io.Writer) error {
	fmt.Fprintf(w, "Elections between the planned failovers: %d.\n", e.unplanned)
	if e.unplanned > 0 {
		return fmt.Errorf("unplanned elections: %s", strings.Join(e.periods, ", "))
	}
	return nil
}
