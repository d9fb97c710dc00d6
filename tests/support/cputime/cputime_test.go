package cputime

import (
	"testing"
	"time"
)

func TestCountsWorkAndNotWaiting(t *testing.T) {
	const wait = 200 * time.Millisecond
	if got := Of(func() { time.Sleep(wait) }); got >= wait/2 {
		t.Errorf("sleeping for %v used %v of CPU time", wait, got)
	}
	busy := func() {
		for start := time.Now(); time.Since(start) < time.Millisecond; {
		}
	}
	var total time.Duration
	for deadline := time.Now().Add(time.Minute); total < 10*time.Millisecond; total += Of(busy) {
		if time.Now().After(deadline) {
			t.Fatalf("a minute of work used %v of CPU time", total)
		}
	}
}
