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
		{"the most", 1024 * mib, 4000 * mib, 0, true, false},
		{"too little of a huge state", 1024 * mib, 100_000 * mib, 0, false, false},
		{"long due", 48 * mib, 0, 0, true, true},
		{"little, under load", 8 * mib, 0, 2, false, false},
		{"little, idle", 8 * mib, 0, 3, true, false},
		{"too little, idle", 8*mib - 1, 0, 3, false, false},
		{"little of much, idle", 8 * mib, 300 * mib, 3, false, false},
		{"a sixteenth of much, idle", 20 * mib, 320 * mib, 3, true, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := logGrowth{size: tt.size, weight: tt.behind}
			if due, pressing := c.due(b, tt.idle), c.urgent(b); due != tt.due || pressing != tt.pressing {
				t.Errorf("got due %v, pressing %v; want %v, %v", due, pressing, tt.due, tt.pressing)
			}
		})
	}
}

func TestSlowEntriesMakeSmallSnapshotDue(t *testing.T) {
	const mib = 1 << 20
	for _, tt := range []struct {
		name          string
		before, after int64 // the size of the data
		logged        int
		took          time.Duration
		want          bool
	}{
		{"slow scripts", mib, mib, 1000, 1100 * time.Millisecond, true},
		{"less than a second", mib, mib, 1000, 900 * time.Millisecond, false},
		{"ordinary writes", mib, mib, 20 * mib, 1100 * time.Millisecond, false},
		{"a larger state", 6 * mib, 6 * mib, 1000, 2 * time.Second, false},
		{"a larger state, later", 6 * mib, 6 * mib, 1000, 3100 * time.Millisecond, true},
		{"a state that has grown", 0, 6 * mib, 6 * mib, 2 * time.Second, false},
	} {
		var s Stats
		s.record(totals{data: tt.before}, 0, false)
		s.Applied.data.Store(tt.after)
		s.Applied.logged.Store(int64(tt.logged))
		s.Applied.Bytes.Store(defaultPolicy.weight(tt.logged, tt.took))
		if got := defaultPolicy.due(s.sinceSnapshot(), 0); got != tt.want {
			t.Errorf("%s: got due %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestLimit(t *testing.T) {
	const mib = 1 << 20
	tests := []struct {
		name                                string
		size, live, large, imported, chunks int64
		want                                int64
	}{
		{name: "overwrites", want: 32},
		{name: "some growth", live: 10, want: 42},
		{name: "growth of a small state", live: 900, want: 256},
		{name: "growth of a large state", size: 600, live: 900, want: 300},
		{name: "growth of a huge state", size: 4000, live: 4000, want: 1024},
		{name: "overwrites in a state of 100 GiB", size: 102400, want: 25600},
		{name: "some large values", large: 10, want: 42},
		{name: "large values in a small state", size: 100, large: 900, want: 256},
		{name: "large values in a large state", size: 600, large: 900, want: 300},
		{name: "growth by large values", live: 900, large: 900, want: 256},
		{name: "an import", live: 800, large: 800, imported: 800, want: 832},
		{name: "a huge import", size: 1000, live: 2000, large: 2000, imported: 2000, want: 1024},
		{name: "an import that overwrites", size: 600, large: 800, imported: 800, want: 300},
		{name: "chunks", large: 500, chunks: 500, want: 756},
		{name: "many chunks", large: 1000, chunks: 1000, want: 1024},
	}
	for _, tt := range tests {
		b := logGrowth{size: tt.size * mib, live: tt.live * mib, large: tt.large * mib, imported: tt.imported * mib, chunks: tt.chunks * mib}
		if got := defaultPolicy.limit(b); got != tt.want*mib {
			t.Errorf("%s: got %d MiB, want %d", tt.name, got/mib, tt.want)
		}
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
		if got := l.quiet(step.applied, now, quietPeriod); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
