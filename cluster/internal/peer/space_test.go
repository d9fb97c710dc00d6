package peer

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
)

func TestDeleteLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Liveness
		l.recordResponse("free", Progress{})
		l.recordResponse("low", Progress{DiskFull: true, DeleteAllowance: 50, appended: 100})
		l.recordResponse("full", Progress{DiskFull: true, appended: 100})
		for others, want := range map[string]int64{
			"": math.MaxInt64, "down": math.MaxInt64, "free full": math.MaxInt64,
			"full": 100, "full down": 100, "low full": 150, "free low full down": 150,
		} {
			if got := l.deleteLimit(strings.Fields(others)); got != want {
				t.Errorf("voters %q: limit %d, want %d", others, got, want)
			}
		}
	})
}
