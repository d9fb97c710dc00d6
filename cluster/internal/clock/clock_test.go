package clock

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// fakeWall provides manually advanced wall and monotonic clocks.
type fakeWall struct {
	t      time.Time
	passed time.Duration
}

func (f *fakeWall) now() time.Time         { return f.t }
func (f *fakeWall) mono() time.Duration    { return f.passed }
func (f *fakeWall) pass(d time.Duration)   { f.t, f.passed = f.t.Add(d), f.passed+d }
func (f *fakeWall) set(d time.Duration)    { f.t = f.t.Add(d) }
func at(ms int64) *fakeWall                { return &fakeWall{t: time.UnixMilli(ms)} }
func near(got, want, tolerance int64) bool { return got >= want-tolerance && got <= want+tolerance }

func TestClockColdStartTakesTheLater(t *testing.T) {
	for _, tt := range []struct {
		name               string
		wall, logged, want int64
	}{
		{"wall ahead of an old log", 10_000_000, 5_000_000, 10_000_000},
		{"log ahead of the wall", 10_000_000, 12_000_000, 12_000_000},
		{"empty log", 10_000_000, 0, 10_000_000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := New(at(tt.wall).now, at(tt.wall).mono)
			c.Observe(1, fsm.Clocks{Now: tt.logged})
			c.Lead(2)
			if got := c.Now(); got != tt.want {
				t.Errorf("Now = %d, want %d", got, tt.want)
			}
		})
	}
}

func TestClockTakesOverWithoutAJump(t *testing.T) {
	w := at(20_000_000) // ten seconds ahead of the leader's clock
	c := New(w.now, w.mono)
	c.Sync(1, 19_990_000)
	w.pass(time.Second)
	c.Lead(2)
	if got := c.Now(); got != 19_991_000 {
		t.Errorf("at the takeover: %d, want the old leader's 19991000", got)
	}
	w.pass(10 * time.Second)
	if got := c.Now(); !near(got, 19_991_000+11_000, 1) {
		t.Errorf("after 10 s: %d, want a tenth faster, 20002000", got)
	}
	w.pass(1000 * time.Second)
	if got, want := c.Now(), w.t.UnixMilli(); got != want {
		t.Errorf("in the end: %d, want the wall's %d", got, want)
	}
}

func TestClockSlowsDownButNeverGoesBack(t *testing.T) {
	w := at(10_000_000)
	c := New(w.now, w.mono)
	c.Sync(1, 13_600_000) // an hour ahead
	c.Lead(2)
	last := c.Now()
	for range 100 {
		w.pass(100 * time.Millisecond)
		now := c.Now()
		if now < last {
			t.Fatalf("went back from %d to %d", last, now)
		}
		last = now
	}
	if want := int64(13_600_000 + 9_000); !near(last, want, 1) {
		t.Errorf("after 10 s: %d, want %d, a tenth slower", last, want)
	}
}

// A busy leader constantly observes its own entries, but must still converge on the wall clock.
func TestClockSlewsUnderLoad(t *testing.T) {
	w := at(10_000_000)
	c := New(w.now, w.mono)
	c.Sync(1, 13_600_000)
	c.Lead(2)
	last := c.Now()
	for range 1000 {
		w.pass(9 * time.Millisecond)
		c.Observe(2, fsm.Clocks{Now: last})
		w.pass(time.Millisecond)
		now := c.Now()
		if now < last {
			t.Fatalf("went back from %d to %d", last, now)
		}
		last = now
	}
	if want := int64(13_600_000 + 9_000); !near(last, want, 10) {
		t.Errorf("after 10 s: %d, want %d, a tenth slower", last, want)
	}
}

// Setting the wall clock does not advance log time.
func TestClockDoesNotJumpWithTheWall(t *testing.T) {
	for _, jump := range []time.Duration{time.Hour, -time.Hour} {
		w := at(10_000_000)
		c := New(w.now, w.mono)
		c.Sync(1, 10_000_000)
		c.Lead(2)
		before := c.Now()
		w.set(jump)
		if got := c.Now(); got != before {
			t.Errorf("set by %v: the clock moved from %d to %d", jump, before, got)
		}
		w.pass(10 * time.Second)
		if got := c.Now(); !near(got, before+10_000, 1001) {
			t.Errorf("10 s after it was set by %v: %d, want %d within a tenth", jump, got, before+10_000)
		}
	}
}

// A leader with a slow wall clock slows log time, and its successor must continue from there. Its
// own estimate would be ahead by a tenth of the previous term, expiring locks that much too early.
func TestClockTakesOverFromASlowLeader(t *testing.T) {
	w := at(10_000_000)
	c := New(w.now, w.mono)
	c.Sync(1, 10_000_000)
	logged := int64(10_000_000)
	for range 6000 {
		w.pass(100 * time.Millisecond)
		logged += 90
		c.Observe(1, fsm.Clocks{Now: logged})
	}
	c.Lead(2)
	if got := c.Now(); !near(got, logged, 1) {
		t.Errorf("after 10 min: %d, want %d, where the leader was", got, logged)
	}
}

// A follower does not slew toward its own wall clock, and does not make up for that when it becomes
// leader.
func TestClockOfAFollowerIsNotSlewed(t *testing.T) {
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		w := at(10_000_000)
		w.set(off)
		c := New(w.now, w.mono)
		c.Sync(1, 10_000_000)
		w.pass(10 * time.Minute)
		if got := c.Now(); !near(got, 10_600_000, 1) {
			t.Errorf("wall off by %v: asked after 10 min of following: %d, want 10600000", off, got)
		}
		c.Observe(1, fsm.Clocks{Now: 10_600_000})
		c.Lead(2)
		if got := c.Now(); !near(got, 10_600_000, 1) {
			t.Errorf("wall off by %v: when it takes over: %d, want 10600000", off, got)
		}
		w.pass(time.Minute)
		c.Now()
		c.Follow()
		c.Observe(3, fsm.Clocks{Now: 10_655_000})
		if got := c.Now(); !near(got, 10_655_000, 1) {
			t.Errorf("wall off by %v: following again: %d, want the leader's 10655000", off, got)
		}
	}
}

// The live leader's time takes precedence over old entries applied late. A node may become leader
// right after catching up.
func TestClockCatchingUpDoesNotGoBack(t *testing.T) {
	w := at(10_000_000)
	c := New(w.now, w.mono)
	c.Sync(1, 10_000_000)
	w.pass(time.Second)
	c.Observe(1, fsm.Clocks{Now: 7_000_000})
	c.Lead(2)
	if got := c.Now(); got < 10_000_900 {
		t.Errorf("%d: adopted the time of an hour-old entry", got)
	}
}

// After a long idle period, an old entry does not set the clock back.
func TestClockTakesOverAfterLongIdle(t *testing.T) {
	w := at(1_000_000_000)
	c := New(w.now, w.mono)
	logged := fsm.Clocks{Now: 900_000_000, WallOffset: 100_000_000, Version: feature.WallClock}
	c.Observe(1, logged)
	c.Sync(1, logged.Now)
	w.pass(10 * time.Hour)
	c.Observe(1, logged)
	c.Lead(2)
	if now, ahead, _ := c.Stamp(); now != 936_000_000 || ahead != 100_000_000 {
		t.Errorf("stamp = %d, %d, want 936000000, 100000000", now, ahead)
	}
}

// A follower's clock lags by the replication delay, but as leader it must continue the previous
// leader's times.
func TestClockTransfersKeepBothClocks(t *testing.T) {
	const ahead = 100_000_000
	w := at(1_000_000_000)
	var nodes []*Clock
	for range 3 {
		c := New(w.now, w.mono)
		c.Observe(1, fsm.Clocks{Now: 900_000_000, WallOffset: ahead, Version: feature.WallClock})
		c.Sync(1, 900_000_000)
		nodes = append(nodes, c)
	}
	for i := range 30 {
		leader, term := nodes[i%3], uint64(i+2)
		leader.Lead(term)
		for range 2 {
			now, got, again := leader.Stamp()
			if want := w.t.UnixMilli() - ahead; got != ahead || again || !near(now, want, 1) {
				t.Fatalf("leader %d stamps %d, %d, want %d, %d", i, now, got, want, ahead)
			}
			w.pass(20 * time.Millisecond)
			for _, c := range nodes {
				c.Observe(term, fsm.Clocks{Now: now, WallOffset: got, Version: feature.WallClock})
			}
			if now, _, _ = leader.Stamp(); !near(now, w.t.UnixMilli()-ahead, 1) {
				t.Fatalf("leader %d went to %d by its own entry", i, now)
			}
			w.pass(time.Minute) // long enough for a late entry to be accepted
		}
		now, got, _ := leader.Stamp()
		w.pass(20 * time.Millisecond)
		leader.Follow()
		for _, c := range nodes {
			c.Observe(term, fsm.Clocks{Now: now, WallOffset: got, Version: feature.WallClock})
		}
	}
}

// Clock skew beyond the plausible replication delay does not expire locks early.
func TestClockSkewDoesNotShiftTTLs(t *testing.T) {
	w := at(1_000_000_500)
	c := New(w.now, w.mono)
	c.Observe(1, fsm.Clocks{Now: 900_000_000, WallOffset: 100_000_000, Version: feature.WallClock})
	c.Sync(1, 900_000_000)
	c.Lead(2)
	if now, ahead, _ := c.Stamp(); now != 900_000_000 || ahead != 100_000_500 {
		t.Errorf("stamp = %d, %d, want 900000000, 100000500", now, ahead)
	}
}
