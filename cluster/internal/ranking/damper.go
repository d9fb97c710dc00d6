package ranking

import "time"

// damping is how readily a node acts for one reason.
type damping struct {
	hold time.Duration // how long the verdict must stand first
	// After acting, the node waits minPause before it acts for the same reason again, doubling up to maxPause.
	minPause, maxPause time.Duration
}

var dampings = [numReasons]damping{
	Diverged:    {0, 250 * time.Millisecond, 2 * time.Second},
	Stalled:     {0, time.Second, 4 * time.Second},
	DiskFull:    {0, 250 * time.Millisecond, 2 * time.Second},
	FailsVoters: {0, time.Second, 8 * time.Minute},
	WrongClock:  {0, 5 * time.Second, 8 * time.Minute},
	Slow:        {time.Second, 5 * time.Second, 8 * time.Minute},
	Outranked:   {4 * time.Second, 8 * time.Second, 8 * time.Minute},
}

// A Damper decides when one node acts on its verdicts. If they move leadership in a circle, some node acts repeatedly for
// one reason, so the growing pause slows the circle down. The zero value is ready to use.
type Damper struct {
	standing Reason    // of the latest verdict
	since    time.Time // when it was first reached
	moves    [numReasons]move
}

// move is the last time that a node acted for one reason.
type move struct {
	from, to string
	at       time.Time
	pause    time.Duration
}

// Allow records a verdict on leader that node self has reached at the given time, and reports whether to act now.
// A zero Verdict interrupts the standing one.
func (d *Damper) Allow(self, leader string, v Verdict, now time.Time) bool {
	if v.Reason != d.standing {
		d.standing, d.since = v.Reason, now
	}
	last := d.moves[v.Reason]
	return v.Reason != None && now.Sub(d.since) >= dampings[v.Reason].hold && (!last.repeats(self, leader) || now.Sub(last.at) >= last.pause)
}

// Acted records that node self has acted on a verdict.
func (d *Damper) Acted(self, leader string, v Verdict, now time.Time) {
	rule, last := dampings[v.Reason], d.moves[v.Reason]
	pause := max(last.pause, rule.minPause)
	if now.Sub(last.at) > 2*rule.maxPause {
		pause = rule.minPause
	} else if last.repeats(self, leader) {
		pause = min(2*pause, rule.maxPause)
	}
	d.standing, d.moves[v.Reason] = None, move{leader, v.Successor, now, pause}
}

// repeats reports whether replacing leader shows that the move was in vain: the node that gave way leads again, or the
// leader that it chose is no better. A follower may replace any other leader at once, because it did not install it.
func (m move) repeats(self, leader string) bool {
	return leader == m.to || leader == self && m.from == self
}
