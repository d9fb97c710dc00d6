package pace

import (
	"testing"
	"time"
)

func TestLull(t *testing.T) {
	var l Lull
	now := time.Now()
	for i, step := range []struct {
		later   time.Duration
		applied int64
		want    bool
	}{
		{0, 0, false},
		{lullAfter - 1, 0, false},
		{1, 0, true},
		{time.Second, 7, false},
		{lullAfter / 2, 7, false},
		{lullAfter / 2, 7, true},
	} {
		now = now.Add(step.later)
		if got := l.Lasts(step.applied, now); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
