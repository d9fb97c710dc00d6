package clock

import (
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// TestMajorityClockWins checks which clock a node uses and whether it reports skew. Clocks,
// including the logged time, are given in hours ahead of the true time.
func TestMajorityClockWins(t *testing.T) {
	const hour = 3600_000
	for _, tt := range []struct {
		name       string
		voters     int
		own        int64
		others     []int64
		log        int64
		want       int64
		complaints bool
	}{
		{"alone", 1, 24, nil, 0, 24, false},
		{"two that differ", 2, 24, []int64{0}, 0, 24, true},
		{"ahead of two", 3, 24, []int64{0, 0}, 24, 0, true},
		{"behind two", 3, -720, []int64{0, 0}, 0, 0, true},
		{"another is wrong", 3, 0, []int64{0, 24}, 24, 0, false},
		{"all differ", 3, 24, []int64{0, 48}, 0, 24, false},
		{"one is missing, this one is ahead", 3, 24, []int64{0}, -1, 0, true},
		{"one is missing, this one is behind", 3, -720, []int64{0}, -1, 0, true},
		{"one is missing, the other is wrong", 3, 0, []int64{24}, -1, 0, true},
		{"two of four", 4, 24, []int64{24, 0, 0}, 0, 24, true},
		{"two of five", 5, 24, []int64{24, 0, 0, 0}, 0, 0, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const right = 1_000_000 * hour
			w := at(right + tt.own*hour)
			c := New(w.now, w.mono)
			c.Observe(1, fsm.Clocks{Now: right, WallOffset: tt.log * hour, Version: feature.WallClock})
			ids := []string{"a", "b", "c", "d"}[:tt.voters-1]
			c.SetVoters(ids)
			for i, o := range tt.others {
				c.recordOffset(ids[i], float64(right+o*hour), 1)
			}
			c.mu.Lock()
			got, own := c.bestWall()
			c.mu.Unlock()
			if int64(got) != right+tt.want*hour {
				t.Errorf("uses a clock that is %v hours ahead, want %d", (got-right)/hour, tt.want)
			}
			if ahead, counts := c.Compare(); counts != own || own != (tt.want == tt.own) || (ahead != 0) != tt.complaints {
				t.Errorf("its clock is ahead by %v, and counts: %t; it was used: %t", ahead, counts, own)
			}
		})
	}
}

// After a cold start, log time advances by the elapsed wall time, and the offset matches the wall
// clock.
func TestClockColdStartWithWallClock(t *testing.T) {
	for _, tt := range []struct {
		name         string
		passed       int64 // wall time
		now, ahead   int64
		wantsTelling bool
	}{
		{"an hour passed", 3600_000, 8_600_000, 20_000_000, false},
		{"set back meanwhile", -3600_000, 5_000_000, 16_400_000, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := at(25_000_000 + tt.passed)
			c := New(w.now, w.mono)
			c.Observe(1, fsm.Clocks{Now: 5_000_000, WallOffset: 20_000_000, Version: feature.WallClock})
			c.Lead(2)
			if now, ahead, again := c.Stamp(); now != tt.now || ahead != tt.ahead || again != tt.wantsTelling {
				t.Errorf("stamp = %d, %d, %t, want %d, %d, %t", now, ahead, again, tt.now, tt.ahead, tt.wantsTelling)
			}
		})
	}
}
