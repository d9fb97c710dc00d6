package logadapter

import (
	"sync/atomic"
	"time"
)

// OnceAMinute limits how often a warning is logged that strangers can cause.
type OnceAMinute struct{ last atomic.Int64 }

// Due reports whether it may be logged now.
func (o *OnceAMinute) Due() bool {
	now, last := time.Now().UnixNano(), o.last.Load()
	return (last == 0 || now-last >= int64(time.Minute)) && o.last.CompareAndSwap(last, now)
}

// Complaint is a warning that is logged again only if its text changes, or after a minute.
type Complaint struct {
	began, said time.Time
	text        string
}

// Due reports whether to log it now. Nothing is logged in the first second: nodes that are
// started together wait for each other.
func (c *Complaint) Due(text string, now time.Time) bool {
	const patience, repeat = time.Second, time.Minute
	if c.began.IsZero() {
		c.began = now
	}
	if now.Sub(c.began) < patience || text == c.text && now.Sub(c.said) < repeat {
		return false
	}
	c.text, c.said = text, now
	return true
}
