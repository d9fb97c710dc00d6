// Package clock provides the cluster's time. It continues from the last logged time across leader
// changes, does not jump when a machine's clock is set, and compares the voters' wall clocks so
// that one wrong machine does no harm. It does no I/O; the caller polls the other nodes and reports
// their times.
package clock

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Clock supplies the timestamps of log entries. Each entry carries the log time and the wall
// clock's offset from it.
//
// Log time advances with the monotonic clock and cannot be set, so TTLs never jump. Only after a
// cold start of the whole cluster does it advance by the wall time elapsed since the last entry.
//
// A new leader's log time can be behind its predecessor's, for example if it received the last
// entries late. So followers start a new estimate in each term. A follower that kept its old estimate
// would make log time jump forward when it is elected, which expires keys and locks early.
//
// Before feature.WallClock, entries carry a single time that also serves for absolute timestamps
// from clients, so the leader slews it toward the wall clock.
type Clock struct {
	wall func() time.Time     // may jump in either direction
	mono func() time.Duration // arbitrary origin

	// origin holds the bits of the log time at monotonic time 0, so that Now needs no lock. It is 0 while the
	// log time may be slewed, and changes only under mu.
	origin atomic.Uint64

	mu         sync.Mutex    // guards the fields below
	now        float64       // log time at the last update, in Unix milliseconds
	updated    time.Duration // monotonic time of the last update
	term       uint64        // latest term whose leader has supplied a time
	floor      float64       // lower bound on that leader's log time at the last update
	wallOffset int64         // wall time minus log time in the last entry, in milliseconds
	hasOffset  bool          // entries carry the wall clock offset, so the log time is not slewed
	leading    bool          // this node leads, so its log time is authoritative
	synced     bool          // the log time came from the live leader of term, not from an old log
	warm       bool          // Sync or Lead has taken effect in some term
	voters     int           // number of voters, including this node
	others     peerClocks    // wall clocks of the other voters that have responded
}

// New returns a Clock that has not observed any entry.
func New(wall func() time.Time, mono func() time.Duration) *Clock {
	return &Clock{wall: wall, mono: mono, updated: mono(), others: peerClocks{}}
}

// Local returns this machine's wall clock time, uncorrected.
func (c *Clock) Local() time.Time { return c.wall() }

// Elapsed returns the monotonic time since an arbitrary origin.
func (c *Clock) Elapsed() time.Duration { return c.mono() }

// Monotonic returns a monotonic clock that starts at 0.
func Monotonic() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}

// Observe updates the clock from the state machine's times, after it has applied an entry or loaded
// a snapshot. term is the term of that entry or snapshot, or 0 for an entry without a timestamp.
func (c *Clock) Observe(term uint64, logged fsm.Clocks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wallOffset, c.hasOffset = logged.WallOffset, logged.Version >= feature.WallClock
	c.adopt(term, logged.Now)
}

// adopt takes over a time reported by the leader of term. A follower adopts it even if its own
// estimate is higher; otherwise it would run ahead of a leader with a slower clock. Within a term,
// times below floor come from old entries applied late and are ignored. c.mu must be held.
func (c *Clock) adopt(term uint64, leader int64) {
	c.advance()
	if term > c.term {
		c.term, c.floor, c.synced, c.leading = term, 0, false, false
	}
	if t := float64(leader); t >= c.floor {
		c.floor = t
		if !c.leading || t > c.now {
			c.now = t
		}
	}
	c.publish()
}

// publish updates origin. c.mu must be held.
func (c *Clock) publish() {
	if c.hasOffset {
		c.origin.Store(math.Float64bits(c.now - ms(c.updated)))
	} else {
		c.origin.Store(0)
	}
}

// Sync updates the clock from the current log time of the leader of term. A report from an earlier
// term is ignored.
func (c *Clock) Sync(term uint64, leader int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term >= c.term {
		c.adopt(term, leader)
		c.synced, c.warm = true, true
	}
}

// Synced reports whether the log time came from the live leader of term or of a later term.
func (c *Clock) Synced(term uint64) bool {
	e := c.Estimate()
	return e.Synced && e.Term >= term
}

// An Estimate is what a node knows about the log time of one term's leader. Nodes exchange it with
// encoding/binary, so its fields must not change.
type Estimate struct {
	Term   uint64
	Now    int64 // in Unix milliseconds
	Synced bool  // Now came from the live leader, not from entries that may be old
}

// Estimate returns this node's current estimate. It is zero on a node that has only read its log since
// it started, because that says nothing about the present time.
func (c *Clock) Estimate() Estimate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isCold() {
		return Estimate{}
	}
	c.advance()
	return Estimate{Term: c.term, Now: int64(c.now), Synced: c.synced}
}

// Merge updates the clock from another node's estimate, unless that is for an earlier term.
func (c *Clock) Merge(e Estimate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Term >= c.term && !c.leading {
		c.adopt(e.Term, e.Now)
		c.synced = c.synced || e.Synced
	}
}

// Lead makes this clock authoritative for term, unless it already follows a later term. All entries
// of earlier leaders must have been observed.
//
// After a cold start, log time advances by the wall time since the last entry, or not at all if the
// wall clock was set back. Otherwise the clock lags by the last entry's replication delay, which
// Lead corrects using the logged offset. A leader change therefore shifts neither clock.
func (c *Clock) Lead(term uint64) {
	// maxLag is the largest delay that is corrected, in milliseconds. It must be small, because
	// clock skew between machines can expire locks early by this much.
	const maxLag = 100
	c.mu.Lock()
	defer c.mu.Unlock()
	if term < c.term {
		return
	}
	c.advance()
	wall, _ := c.bestWall()
	if now := wall - float64(c.wallOffset); c.isCold() || c.hasOffset && now <= c.now+maxLag {
		c.now = max(c.now, now)
	}
	c.term, c.synced, c.warm, c.leading = term, true, true, true
	c.publish()
}

// isCold reports whether the log time rests on the log alone. c.mu must be held.
func (c *Clock) isCold() bool { return !c.warm && !c.synced }

// Follow undoes Lead.
func (c *Clock) Follow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leading {
		c.floor = c.now // or this node's own entries would set the clock back if they commit late
	}
	c.leading = false
}

// Now returns the log time in Unix milliseconds. On a follower it is an estimate.
func (c *Clock) Now() int64 {
	if origin := c.origin.Load(); origin != 0 {
		return int64(math.Float64frombits(origin) + ms(c.mono()))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	return int64(c.now)
}

// Stamp returns the times for a new entry: the log time and the wall clock's offset from it.
// changed reports whether the offset differs from the last entry's.
func (c *Clock) Stamp() (now, ahead int64, changed bool) {
	// maxOffsetDrift is the drift, in milliseconds, tolerated before the offset is updated. Every
	// update changes the EXPIRETIME of keys with a TTL.
	const maxOffsetDrift = 10
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	if c.hasOffset {
		wall, _ := c.bestWall()
		if off := wall - c.now; math.Abs(off-float64(c.wallOffset)) > maxOffsetDrift {
			return int64(c.now), int64(math.Round(off)), true
		}
	}
	return int64(c.now), c.wallOffset, false
}

// advance brings c.now up to date. c.mu must be held.
func (c *Clock) advance() {
	t := c.mono()
	elapsed := ms(t - c.updated)
	c.updated = t
	c.now += elapsed
	maxDrift := elapsed * 0.001 // assume clock rates differ by at most 0.1%
	if !c.hasOffset {
		maxDrift = elapsed / 10 // the leader slews
	}
	c.floor += elapsed - maxDrift
	if c.leading && !c.hasOffset {
		wall, _ := c.bestWall()
		c.now += min(max(wall-c.now, -maxDrift), maxDrift)
	}
}

// wallMS returns t in fractional Unix milliseconds.
func wallMS(t time.Time) float64 { return float64(t.UnixMicro()) / 1000 }

// ms returns d in milliseconds.
func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
