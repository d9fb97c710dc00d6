package memory

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoadWaitsForTransientShortage(t *testing.T) {
	for _, tt := range []struct {
		name            string
		lasts, maxWait  time.Duration
		transient, want bool
	}{
		{"clients that are disconnected", 2 * gracePeriod, maxLoadWait, true, true},
		{"a snapshot that never ends", time.Hour, maxLoadWait + time.Second, true, false},
		{"data", time.Hour, time.Second, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, resident := time.Now(), int64(1100*mb)
			g := LoadGuard{
				Limit:     func() (int64, int64) { return 1100 * mb, 1000 * mb },
				Resident:  func() int64 { return resident },
				Transient: func(int64) bool { return tt.transient },
				Release: func() {
					if time.Since(start) >= tt.lasts {
						resident = 1000 * mb
					}
				},
			}
			if got := g.Reserve(mb); got != tt.want || time.Since(start) > tt.maxWait {
				t.Errorf("%s: got %v after %s", tt.name, got, time.Since(start))
			}
		})
	}
}
