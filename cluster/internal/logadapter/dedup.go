package logadapter

import (
	"sync/atomic"
	"time"
)

// OnceAMinute rate-limits a warning that unauthenticated peers can trigger.
type OnceAMinute struct{ last atomic.Int64 }

// Due reports whether the warning should be logged now.
func (o *OnceAMinute) Due() bool {
	now, last := time.Now().UnixNano(), o.last.Load()
	return (last == 0 || now-last >= int64(time.Minute)) && o.last.CompareAndSwap(last, now)
}

// Dedup suppresses a repeated warning until its text changes or a minute has passed.
type Complaint struct {
	start, logged time.Time
	text          string
}

// Due reports whether text should be logged now. It returns false during the first second, because
// nodes that start together briefly wait for each other.
func (c *Complaint) Due(text string, now time.Time) bool {
	const grace, repeat = time.Second, time.Minute
	if c.start.IsZero() {
		c.start = now
	}
	if now.Sub(c.start) < grace || text == c.text && now.Sub(c.logged) < repeat {
		return false
	}
	c.text, c.logged = text, now
	return true
}
