// Package clock is the clock of a cluster. It continues from the logged time, also when
// the leader changes, and does not jump when somebody sets a machine's clock. It compares
// the clocks of all voters, so that one wrong machine does no harm. The package itself
// asks no other node: the caller does that and passes on the answers.
package clock

import (
	"math"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Clock is the time for log entries. Each entry gets the time of the log's clock, and how
// far the wall clock is ahead of it.
//
// The log's clock continues from the last logged time with the monotonic clock, also when
// the leader changes. Nobody can set it, so times to live do not jump. Only after a cold
// start of the whole cluster does it advance by the time that has passed on the wall
// clock since the last entry.
//
// Below feature.WallClock the log has only one clock, and times named by clients are
// compared with it too. So the leader slews it towards the wall clock.
type Clock struct {
	wall func() time.Time     // may be set at any time, in any direction
	mono func() time.Duration // since some start; only differences matter

	mu      sync.Mutex
	now     float64       // guarded by mu; the log's clock at the time read, in Unix milliseconds
	read    time.Duration // guarded by mu; when now was updated, by mono
	floor   float64       // guarded by mu; the least that the leader's clock shows at the time read
	ahead   int64         // guarded by mu; how far the wall clock is ahead of now, as last logged, in milliseconds
	steady  bool          // guarded by mu; the log has the wall clock too, so now is not slewed
	leading bool          // guarded by mu; this node leads, so now is the cluster's time and not an estimate
	synced  bool          // guarded by mu; now comes from a running leader, not from an old log
	voters  int           // guarded by mu; how many voters there are, including this node
	others  otherClocks   // guarded by mu; the clocks of the other voters that have answered
}

// New returns the clock of a node that has seen no entry yet.
func New(wall func() time.Time, mono func() time.Duration) *Clock {
	return &Clock{wall: wall, mono: mono, read: mono(), others: otherClocks{}}
}

// Own returns the time of this machine's wall clock, whether it is right or wrong.
func (c *Clock) Own() time.Time { return c.wall() }

// Elapsed returns the time since some start. It does not depend on the wall clock.
func (c *Clock) Elapsed() time.Duration { return c.mono() }

// Monotonic returns a clock that does not depend on the wall clock.
func Monotonic() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}

// Observe tells the clock the times in a log entry.
func (c *Clock) Observe(logged fsm.Clocks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead, c.steady = logged.Ahead, logged.Version >= feature.WallClock
	c.see(logged.Now)
}

// see takes over a leader's time. A follower continues from the latest one. If it kept
// its own highest estimate, it would run ahead of a leader with a slower clock. But it
// ignores a time that the leader has passed long ago: that comes from an old entry, which
// is applied here only now. The caller holds mu.
func (c *Clock) see(leader int64) {
	c.advance()
	if t := float64(leader); t >= c.floor {
		c.floor = t
		if !c.leading || t > c.now {
			c.now = t
		}
	}
}

// Sync tells the clock the current time of the running leader.
func (c *Clock) Sync(leader int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.see(leader)
	c.synced = true
}

// Synced reports whether the time comes from a running leader, or this node has led.
func (c *Clock) Synced() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.synced
}

// Lead begins a leadership. All entries of earlier leaders must have been observed. After
// a cold start the clock knows only the time of the last entry, so the wall clock shows
// how much time has passed since. If it was set back meanwhile, no time has passed.
//
// Otherwise the clock is late by the time that the last entry took until it was applied
// here. The log also says how far the wall clock was ahead, which corrects that. So a
// change of leaders changes neither clock.
func (c *Clock) Lead() {
	// late is how many milliseconds an entry may take. If the clocks of two machines
	// differ, locks may end early by as much, so it must be small.
	const late = 100
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	wall, _ := c.trueWall()
	if now := wall - float64(c.ahead); !c.synced || c.steady && now <= c.now+late {
		c.now = max(c.now, now)
	}
	c.synced, c.leading = true, true
}

// Follow ends a leadership.
func (c *Clock) Follow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leading = false
}

// Now returns the leader's time by the log's clock, in Unix milliseconds. If another node
// leads, it is an estimate.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	return int64(c.now)
}

// Stamp returns the times for a new entry: the log's clock, and how far the wall clock is
// ahead of it. again means that ahead differs from that in the last entry.
func (c *Clock) Stamp() (now, ahead int64, again bool) {
	// aheadSlack is how many milliseconds the two clocks may drift before ahead changes.
	// Each change also changes the EXPIRETIME of keys that have a time to live.
	const aheadSlack = 10
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	if c.steady {
		wall, _ := c.trueWall()
		if off := wall - c.now; math.Abs(off-float64(c.ahead)) > aheadSlack {
			return int64(c.now), int64(math.Round(off)), true
		}
	}
	return int64(c.now), c.ahead, false
}

// advance updates now to the current moment. The caller holds mu.
func (c *Clock) advance() {
	t := c.mono()
	elapsed := ms(t - c.read)
	c.read = t
	c.now += elapsed
	if c.steady {
		c.floor += elapsed * 0.999 // no machine's clock is slower than this
		return
	}
	limit := elapsed / 10
	c.floor += elapsed - limit
	if c.leading {
		wall, _ := c.trueWall()
		c.now += min(max(wall-c.now, -limit), limit)
	}
}

// wallMS returns t in Unix milliseconds, with a fraction.
func wallMS(t time.Time) float64 { return float64(t.UnixMicro()) / 1000 }

// ms returns d in milliseconds.
func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
