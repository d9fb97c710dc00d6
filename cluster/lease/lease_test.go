package lease

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestChild(t *testing.T) {
	parent := New()
	open, closed := parent.Child(), parent.Child()
	want := func(when string, now Time, wantOpen, wantClosed State) {
		t.Helper()
		if a, b := open.State(now), closed.State(now); a != wantOpen || b != wantClosed {
			t.Errorf("%s, at %d: got states %d and %d, want %d and %d", when, now, a, b, wantOpen, wantClosed)
		}
	}
	want("at first", 0, Lapsed, Lapsed)
	parent.Extend(10)
	closed.Seal()
	parent.Extend(20)
	want("after one was sealed", 9, Valid, Valid)
	want("after one was sealed", 10, Valid, Expired)
	want("after one was sealed", 20, Lapsed, Expired)
	parent.Seal()
	want("after the parent was sealed", 19, Valid, Expired)
	want("after the parent was sealed", 20, Expired, Expired)
}

// A skewed is a receiver's clock, as a function of its sender's.
type skewed struct {
	offset Time
	rate   float64
}

func (c skewed) at(t Time) Time { return c.offset + Time(float64(t)*c.rate) }

// Whatever the delays and the clocks' origins, a receiver's lease is over by the time that Granted returns, and no later than
// the lease under which the sender itself holds the writes.
func TestGrantedCoversAllDeadlines(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		clock, now := skewed{Time(r.Int64N(1<<50) - 1<<49), 0.901 + 0.2*r.Float64()}, Time(0)
		pass := func() { now += Time(r.Int64N(1 << r.IntN(36))) }
		pass()
		g, upstream := NewGrantor(clock.at(0), now), New()
		own, relayed := New(), New()
		for range 100 {
			if pass(); r.IntN(2) == 0 {
				upstream.Extend(now + Time(r.Int64N(int64(MaxLength))))
			}
			asked := g.Ask(now)
			own.Extend(g.Grant(nil, now))
			relayed.Extend(g.Grant(upstream, now))
			limit, _ := upstream.read()
			if own.State(clock.at(g.Granted())+1) == Valid || relayed.State(clock.at(max(limit, 0))+1) == Valid {
				t.Fatalf("seed %d: a lease outlasts its sender's wait", seed)
			}
			if wait := time.Duration(g.Granted() - now); wait > MaxLength {
				t.Fatalf("seed %d: the sender must wait for %v", seed, wait)
			}
			if pass(); !asked || r.IntN(4) > 0 {
				stamp := clock.at(now)
				pass()
				g.Observe(stamp, now)
			}
		}
	}
}

func TestSilenceStopsDeadlines(t *testing.T) {
	g := NewGrantor(0, 0)
	g.Ask(0)
	if g.Grant(nil, Time(time.Minute)); g.Granted() != Time(MinLength) {
		t.Errorf("granted until %v, want %v", time.Duration(g.Granted()), MinLength)
	}
}

func TestGrantIsForOneProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deadline := Now().Add(time.Second)
		for want, grant := range map[State][]byte{Valid: encode(processID, deadline), Expired: encode(processID+1, deadline)} {
			if got := Accept(grant).State(Now()); got != want {
				t.Errorf("got state %d, want %d", got, want)
			}
		}
	})
}
