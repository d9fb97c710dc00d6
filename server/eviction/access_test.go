package eviction

import (
	"math"
	"testing"
	"time"
)

// A key accessed after the evictor read the clock must rank as most recently used, not least.
func TestUseAfterTheClockWasRead(t *testing.T) {
	for _, now := range []uint32{1000, math.MaxUint32} { // the tick counter wraps around
		for _, f := range []scorer{{Decay: 1}, {Decay: 1, LFU: true}} {
			hot, cold := newRecord(1, now+1, 20), newRecord(1, now-100, 20)
			if h, c := f.score(hot, now), f.score(cold, now); h >= c {
				t.Errorf("%+v at tick %d: the hot key scores %d, want less than the cold key's %d", f, now, h, c)
			}
			if got := f.decayed(hot, now); got != 20 {
				t.Errorf("%+v at tick %d: the hot key's counter is %d, want 20", f, now, got)
			}
		}
	}
	const year = uint32(365 * 24 * time.Hour / tick)
	if got := (scorer{}).score(newRecord(1, 0, 0), year); got != uint64(year) {
		t.Errorf("a key that was idle for a year scores %d, want %d", got, year)
	}
}
