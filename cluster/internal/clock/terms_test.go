package clock

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

const start = 1_000_000_000

// loggedAt returns the times of an entry whose log time is behind the wall clock by offset.
func loggedAt(now, offset int64) fsm.Clocks {
	return fsm.Clocks{Now: now, WallOffset: offset, Version: feature.WallClock}
}

func stamp(c *Clock) fsm.Clocks {
	now, offset, _ := c.Stamp()
	return loggedAt(now, offset)
}

// follower returns a Clock that is synced with the leader of term 1, whose log time is start.
func follower(w *fakeWall) *Clock {
	c := New(w.now, w.mono)
	c.Observe(1, loggedAt(start, 0))
	c.Sync(1, start)
	return c
}

// After a cold start, the leader loses its quorum before its first entry commits.
func TestReelectedLeaderKeepsItsTime(t *testing.T) {
	w := at(start)
	c := New(w.now, w.mono)
	c.Observe(1, loggedAt(start-2000, 0))
	c.Lead(2)
	first := stamp(c)
	c.Follow()
	w.pass(450 * time.Millisecond)
	c.Observe(2, first)
	c.Lead(3)
	if got, want := c.Now(), int64(start+450); got != want {
		t.Errorf("Now = %d, want %d", got, want)
	}
}

// In each case, a follower of term 1 learns about term 2 and then leads term 3.
func TestLeadContinuesTheLastTerm(t *testing.T) {
	const hour = 3_600_000
	behind := loggedAt(start-450, 450)
	for _, tt := range []struct {
		name   string
		events func(c *Clock, w *fakeWall)
		want   int64
	}{
		{"entry of a leader that is behind", func(c *Clock, w *fakeWall) {
			c.Observe(2, behind)
		}, behind.Now},
		{"sync with a leader that is behind, and a wrong wall clock", func(c *Clock, w *fakeWall) {
			c.Sync(2, behind.Now)
			c.Observe(2, behind)
			w.set(time.Hour)
		}, behind.Now},
		{"late reply from the previous leader", func(c *Clock, w *fakeWall) {
			c.Observe(2, behind)
			c.Sync(1, start)
		}, behind.Now},
		{"entry of a leader that is behind by its clock's skew", func(c *Clock, w *fakeWall) {
			c.Observe(2, loggedAt(behind.Now, 0))
		}, behind.Now},
		{"old entry after a partition, and the estimates of other voters", func(c *Clock, w *fakeWall) {
			w.pass(time.Hour)
			c.Merge(Estimate{Term: 2, Now: start + hour, Synced: true})
			c.Merge(Estimate{Term: 2, Now: start + 2000})
			c.Merge(Estimate{Term: 1, Now: start + 2*hour, Synced: true})
			c.Observe(2, loggedAt(start+1000, 0))
		}, start + hour},
		{"estimate of a restarted voter that has loaded an old snapshot", func(c *Clock, w *fakeWall) {
			w.pass(time.Hour)
			restarted := New(w.now, w.mono)
			restarted.Observe(2, loggedAt(start, 0))
			c.Merge(restarted.Estimate())
		}, start + hour},
		{"entry without a timestamp, and a wrong wall clock", func(c *Clock, w *fakeWall) {
			w.pass(time.Hour)
			w.set(-24 * time.Hour)
			c.Observe(0, loggedAt(start, 0))
		}, start + hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := at(start)
			c := follower(w)
			tt.events(c, w)
			c.Lead(3)
			if got := c.Now(); got != tt.want {
				t.Errorf("Now = %d, want %d", got, tt.want)
			}
		})
	}
}

// A restarted node uses its wall clock only if no voter has heard from the last leader.
func TestLeadAfterRestart(t *testing.T) {
	for _, tt := range []struct {
		other Estimate
		want  int64
	}{
		{Estimate{Term: 2, Now: start + 1000, Synced: true}, start + 1000},
		{Estimate{Term: 2, Now: start + 1000}, start + 2500},
		{Estimate{Term: 1, Now: start + 1000, Synced: true}, start + 2500},
	} {
		w := at(start + 2500)
		c := New(w.now, w.mono)
		c.Merge(tt.other)
		c.Observe(2, loggedAt(start, 0))
		c.Lead(3)
		if got := c.Now(); got != tt.want {
			t.Errorf("with %+v: Now = %d, want %d", tt.other, got, tt.want)
		}
	}
}

// A deposed leader can apply the entry that opened its term after it has synced with its successor.
func TestLeadOfAnEndedTermIsIgnored(t *testing.T) {
	w := at(start)
	c := follower(w)
	c.Sync(3, start-50)
	c.Lead(2)
	if got, want := c.Estimate(), (Estimate{Term: 3, Now: start - 50, Synced: true}); got != want {
		t.Errorf("Estimate = %+v, want %+v", got, want)
	}
}

// Whatever the delays and elections, log time must not advance faster than real time after any entry.
func TestLogTimeNeverGainsOnRealTime(t *testing.T) {
	// Stamp lets the offset drift by 10 ms, and times are rounded.
	t.Run("equal clocks", func(t *testing.T) { runElections(t, 0, 11) })
	t.Run("skewed clocks", func(t *testing.T) { runElections(t, 700*time.Millisecond, 101) })
}

// runElections checks that no election advances log time by more than maxGain milliseconds. Nodes
// restart only if their wall clocks are equal, because a cold start trusts the wall clock.
func runElections(t *testing.T, skew time.Duration, maxGain int64) {
	type entry struct {
		term  uint64
		times fsm.Clocks
	}
	for seed := range uint64(300) {
		rng, w := rand.New(rand.NewPCG(seed, 0)), at(start)
		log := []entry{{1, loggedAt(start, 0)}}
		nodes, applied := []*Clock{follower(w), follower(w), follower(w)}, make([]int, 3)
		for i, c := range nodes {
			c.wall = func() time.Time { return w.t.Add(time.Duration(i) * skew) }
		}
		catchUp := func(i int) {
			for _, e := range log[applied[i]:] {
				nodes[i].Observe(e.term, e.times)
			}
			applied[i] = len(log)
		}
		leader, term := 0, uint64(2)
		nodes[leader].Lead(term)
		var lag int64 // how far the last entry's log time was behind real time
		for step := range 200 {
			w.pass(time.Duration(rng.IntN(500)) * time.Millisecond)
			switch i, action := rng.IntN(3), rng.IntN(6); {
			case action == 0:
				nodes[leader].Follow()
				catchUp(i)
				leader, term = i, term+1
				nodes[leader].Lead(term)
			case action == 1:
				catchUp(i)
			case action == 2 && i != leader:
				now := nodes[leader].Now()
				w.pass(time.Duration(rng.IntN(300)) * time.Millisecond)
				nodes[i].Sync(term, now)
			case action == 3:
				nodes[i].Merge(nodes[rng.IntN(3)].Estimate())
			case action == 4 && i != leader && skew == 0:
				nodes[i], applied[i] = New(w.now, w.mono), 0
			default:
				times, elections := stamp(nodes[leader]), int64(term-log[len(log)-1].term)
				log = append(log, entry{term, times})
				before := lag
				if lag = w.t.UnixMilli() - times.Now; before-lag > elections*maxGain {
					t.Fatalf("seed %d, step %d: log time jumped forward by %d ms", seed, step, before-lag)
				}
			}
		}
	}
}
