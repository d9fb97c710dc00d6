package ranking

import "time"

// damping holds the delays before a node acts on verdicts with one Reason.
type damping struct {
	hold time.Duration // how long the verdict must persist before the node acts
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

// A Damper decides when a node acts on its verdicts. If verdicts move leadership in a circle, some node must be acting
// repeatedly for the same reason. The Damper pauses longer after each repetition, which slows the circle down. The zero
// value is ready to use.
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

// Allow records the verdict that node self has reached about leader at time now, and reports whether to act on it. A
// verdict with another reason, including the zero Verdict, restarts the hold time.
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

// repeats reports whether replacing leader would repeat m, which was then in vain. That is so if leader is the
// successor that m chose, or if self gave up leadership in m and leads again. Any other leader may be replaced without
// a pause, because self did not choose it.
func (m move) repeats(self, leader string) bool {
	return leader == m.to || leader == self && m.from == self
}
