package repair

import (
	"testing"
	"time"
)

func TestAuditsArePacedByTheColdData(t *testing.T) {
	for _, tt := range []struct {
		took time.Duration
		cold int64
		want time.Duration
	}{
		{time.Hour, 0, 30 * time.Minute},
		{time.Minute, 1 << 30, 30 * time.Minute},
		{time.Minute, 80 << 30, 9*time.Hour + 30*time.Minute},
		{2 * time.Hour, 80 << 30, 19*time.Hour + 30*time.Minute},
	} {
		if got := minPause(time.Hour, tt.took, tt.cold); got != tt.want {
			t.Errorf("%d GiB in %v: got %v, want %v", tt.cold>>30, tt.took, got, tt.want)
		}
	}
}
