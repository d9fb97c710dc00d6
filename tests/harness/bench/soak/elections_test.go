//go:build linux

package main

import (
	"io"
	"strings"
	"testing"
	"time"
)

func TestUnplannedElectionFailsTheRun(t *testing.T) {
	e := elections{term: 2}
	e.endPeriod(2, time.Minute)
	e.term = 4 // a planned failover
	e.endPeriod(4, 2*time.Minute)
	if err := e.report(io.Discard); err != nil {
		t.Errorf("with only planned elections: %v", err)
	}
	e.endPeriod(6, 3*time.Minute)
	const want = "from term 4 to 6 before 3m0s"
	if err := e.report(io.Discard); e.unplanned != 2 || err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %d elections and %v, want 2 and %q", e.unplanned, err, want)
	}
}
