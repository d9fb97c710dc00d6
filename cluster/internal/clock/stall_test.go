package clock

import (
	"testing"
	"time"
)

// A gap between checks is a stall only while Watch is running.
func TestStallDetector(t *testing.T) {
	const ms = time.Millisecond
	var clock time.Duration
	p := NewStallDetector(func() time.Duration { return clock }, 110*ms)
	for _, tt := range []struct {
		at         time.Duration
		begin      bool
		now, awake time.Duration
	}{
		{at: 1000 * ms, now: 1000 * ms, awake: time.Hour + 1000*ms}, // the log is being opened
		{at: 2000 * ms, begin: true, now: 2000 * ms, awake: time.Hour + 2000*ms},
		{at: 2100 * ms, now: 2100 * ms, awake: time.Hour + 2100*ms},
		{at: 4100 * ms, now: 2100 * ms, awake: 0},
		{at: 4200 * ms, now: 2200 * ms, awake: 100 * ms},
		{at: 4360 * ms, now: 2200 * ms, awake: 0},
	} {
		clock = tt.at
		if tt.begin {
			p.setInterval(40 * ms)
		}
		if now, awake := p.Check(); now != tt.now || awake != tt.awake {
			t.Errorf("at %s: Check() = %s, %s; want %s, %s", tt.at, now, awake, tt.now, tt.awake)
		}
	}
}

// A late check that is not quite a stall is remembered for ten minutes.
func TestSteady(t *testing.T) {
	const ms = time.Millisecond
	var clock time.Duration
	p := NewStallDetector(func() time.Duration { return clock }, 90*ms)
	p.setInterval(120 * ms)
	after := func(looks int, gap time.Duration) bool {
		for range looks {
			clock += gap
			p.Check()
		}
		return p.Steady()
	}
	if !after(10, 130*ms) {
		t.Error("not steady although every check was on time")
	}
	if after(1, 180*ms) || after(1000, 120*ms) {
		t.Error("steady soon after a late check")
	}
	if !after(5000, 120*ms) {
		t.Error("not steady again after ten minutes")
	}
}
