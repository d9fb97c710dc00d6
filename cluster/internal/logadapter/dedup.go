package logadapter

import (
	"time"
)

// Dedup suppresses a repeated warning until its text changes or a minute has passed.
type Dedup struct {
	start, logged time.Time
	text          string
}

// Due reports whether text should be logged now. It returns false during the first second, because
// nodes that start together briefly wait for each other.
func (c *Dedup) Due(text string, now time.Time) bool {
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
