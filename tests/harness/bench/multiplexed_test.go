//go:build linux

package bench

import (
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

func TestMultiplexedGoals(t *testing.T) {
	rates := map[string][]float64{ // in the order of multiplexedLoads
		peers.RaftKV:      {100, 80, 200, 150, 50},
		Baseline:          {100, 10, 210, 10, 10},
		peers.RedisAlways: {900, 900, 900, 900, 900},
	}
	for _, tt := range []struct {
		baseline string
		judged   int
		missed   []string
	}{
		{"", 2, []string{"the same, relative to " + alternatingName}},
		{"old", 7, []string{alternatingName, "the same, relative to " + alternatingName}},
	} {
		r := &runner{Options: Options{Baseline: tt.baseline}, res: &Results{}}
		for _, system := range append(r.builds(), peers.RedisAlways) {
			byName := map[string]float64{}
			for i, l := range multiplexedLoads {
				byName[l.name] = rates[system][i]
			}
			r.recordMultiplexed("table", system, 0, byName)
		}
		var judged int
		var missed []string
		for _, c := range r.res.Comparisons {
			if met, ok := c.Met(); ok {
				if judged++; !met {
					missed = append(missed, c.What)
				}
			}
		}
		if judged != tt.judged || !slices.Equal(missed, tt.missed) {
			t.Errorf("baseline %q: %d goals, missed %q; want %d, missed %q", tt.baseline, judged, missed, tt.judged, tt.missed)
		}
	}
}
