package learner

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
)

func TestAgeIsNeverUnderstated(t *testing.T) {
	began := time.Now()
	for _, tt := range []struct {
		name             string
		wall, mono, want time.Duration
	}{
		{"steady clocks", time.Second, time.Second, time.Second},
		{"suspended machine", time.Hour, time.Second, time.Hour},
		{"wall clock set back", -time.Hour, time.Second, time.Second},
	} {
		tracker := Tracker{Clock: clock.New(func() time.Time { return began.Add(tt.wall) }, func() time.Duration { return tt.mono })}
		if got := tracker.age(point{wall: began}); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
