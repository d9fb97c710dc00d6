package snapshot

import (
	"testing"
	"time"
)

func TestSnapshotIsDue(t *testing.T) {
	const mib = 1 << 20
	c := defaultPolicy
	tests := []struct {
		name          string
		behind, size  int64
		idle          int
		due, pressing bool
	}{
		{"nothing", 0, 0, 100, false, false},
		{"the least", 32 * mib, 0, 0, true, false},
		{"a byte short", 32*mib - 1, 0, 0, false, false},
		{"half of what it has", 150 * mib, 300 * mib, 0, true, false},
		{"less than that", 149 * mib, 300 * mib, 0, false, false},
		{"the most", 1024 * mib, 100_000 * mib, 0, true, false},
		{"long due", 48 * mib, 0, 0, true, true},
		{"little, under load", 8 * mib, 0, 2, false, false},
		{"little, idle", 8 * mib, 0, 3, true, false},
		{"too little, idle", 8*mib - 1, 0, 3, false, false},
		{"little of much, idle", 8 * mib, 300 * mib, 3, false, false},
		{"a sixteenth of much, idle", 20 * mib, 320 * mib, 3, true, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if due, pressing := c.due(tt.behind, tt.size, tt.idle), c.urgent(tt.behind, tt.size); due != tt.due || pressing != tt.pressing {
				t.Errorf("got due %v, pressing %v; want %v, %v", due, pressing, tt.due, tt.pressing)
			}
		})
	}
}

func TestQuietDetector(t *testing.T) {
	var l quietDetector
	now := time.Now()
	for i, step := range []struct {
		later   time.Duration
		applied int64
		want    bool
	}{
		{0, 0, false},
		{quietPeriod - 1, 0, false},
		{1, 0, true},
		{time.Second, 7, false},
		{quietPeriod / 2, 7, false},
		{quietPeriod / 2, 7, true},
	} {
		now = now.Add(step.later)
		if got := l.quiet(step.applied, now); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
