package lease

import "time"

const (
	// RenewInterval is how often a sender should renew a lease under which writes are pending.
	RenewInterval = 500 * time.Millisecond
	// IdleInterval is how often a sender without pending writes should ask for a stamp (see Grantor), so that it has a
	// recent one for its next write.
	IdleInterval = 4 * time.Second

	// A lease lasts for MinLength plus lengthTrips round trips, up to MaxLength. The length of a lease is also the
	// longest that the sender has to wait before it reports an unknown outcome.
	MinLength, MaxLength = 2 * time.Second, 8 * time.Second
	lengthTrips          = 3

	// driftDivisor bounds the drift: the receiver's clock loses at most 1/driftDivisor against the sender's.
	driftDivisor = 10
)

// A Grantor is the sender's end of the leases at one receiver. It translates deadlines to the receiver's clock by means
// of a stamp, which is a reading of that clock. The receiver's clock has advanced further while the stamp was in
// transit, so a translated deadline errs only on the early side.
//
// The caller must serialize the calls, and must use a new Grantor if the receiver may have restarted.
type Grantor struct {
	stamp, stampAt Time // the most useful stamp, and when it arrived
	asked          Time // when the unanswered request for a stamp was sent, or Never
	trips          [2]time.Duration
	granted        Time
}

// NewGrantor returns a Grantor for a receiver whose first stamp has arrived by now.
func NewGrantor(stamp, now Time) *Grantor {
	return &Grantor{stamp: stamp, stampAt: now, asked: Never, granted: Never}
}

// Ask records that a request for a stamp is about to be sent. It reports false if the previous one is still unanswered.
func (g *Grantor) Ask(now Time) bool {
	if g.asked != Never {
		return false
	}
	g.asked = now
	return true
}

// Observe records the answer to Ask, which has arrived by now.
func (g *Grantor) Observe(stamp, now Time) {
	if g.asked != Never {
		g.trips, g.asked = [2]time.Duration{time.Duration(now - g.asked), g.trips[0]}, Never
	}
	if stamp >= g.translate(now) { // ignore a delayed stamp, which would give earlier deadlines
		g.stamp, g.stampAt = stamp, now
	}
}

// Grant returns a deadline on the receiver's clock, for writes that this node itself received under the lease upstream.
// The deadline is never after that of upstream, so the first sender's wait covers all hops. Deadlines stop advancing
// while the receiver does not answer. By the time the sender's own timeout fires, part or all of the lease has
// therefore run out already.
func (g *Grantor) Grant(upstream *Lease, now Time) Time {
	if g.asked != Never {
		now = g.asked
	}
	// Use the shorter of the last two round trips, because a single long one may be due to a paused process.
	return g.grantUntil(upstream, now.Add(lengthFor(min(g.trips[0], g.trips[1]))))
}

// Granted returns the time on this node's clock by which all deadlines from Grant have passed.
func (g *Grantor) Granted() Time { return g.granted }

func (g *Grantor) grantUntil(upstream *Lease, until Time) Time {
	limit, _ := upstream.read()
	until = min(until, limit)
	g.granted = max(g.granted, until)
	return g.translate(until)
}

// translate returns a time that the receiver's clock has certainly reached at t.
func (g *Grantor) translate(t Time) Time {
	if t < g.stampAt {
		return Never
	}
	elapsed := t - g.stampAt
	return g.stamp + elapsed - elapsed/driftDivisor
}

func lengthFor(roundTrip time.Duration) time.Duration {
	return min(MinLength+lengthTrips*roundTrip, MaxLength)
}
