package batch

import (
	"testing"
	"testing/synctest"
	"time"
)

// lingerTest drives a Linger on a fake clock.
type lingerTest struct {
	t *testing.T
	g *Linger
}

// after schedules n clients to arrive after d.
func (c *lingerTest) after(d time.Duration, n int) {
	time.AfterFunc(d, func() { c.g.Arrive(n) })
}

// await replies to last clients and checks that Await then takes want.
func (c *lingerTest) await(last int, took, want time.Duration) {
	c.t.Helper()
	c.g.Expect(last)
	c.takes(took, want)
}

func (c *lingerTest) takes(took, want time.Duration) {
	c.t.Helper()
	start := time.Now()
	c.g.Await(c.t.Context(), took)
	if d := time.Since(start); d != want {
		c.t.Errorf("waited %s, want %s", d, want)
	}
	synctest.Wait()
}

func TestAwait(t *testing.T) {
	for name, run := range map[string]func(c *lingerTest){
		"one alone is not delayed": func(c *lingerTest) { c.await(1, time.Second, 0) },
		"hurried during the wait": func(c *lingerTest) {
			time.AfterFunc(100*time.Microsecond, c.g.Hurry)
			c.await(5, time.Second, 100*time.Microsecond)
		},
		"hurried before the wait": func(c *lingerTest) {
			c.g.Hurry()
			c.await(5, time.Second, 0)
			c.await(5, time.Second, minLinger)
		},
		"until all are back": func(c *lingerTest) {
			c.after(100*time.Microsecond, 2)
			c.after(200*time.Microsecond, 3)
			c.await(5, 500*time.Microsecond, 200*time.Microsecond)
			c.takes(time.Second, 0) // no replies since the last Await
		},
		"beside those that wait already": func(c *lingerTest) {
			c.g.Arrive(4)
			c.after(100*time.Microsecond, 3)
			c.await(3, 500*time.Microsecond, 100*time.Microsecond)
		},
		"not for those that are back before the wait": func(c *lingerTest) {
			c.g.Expect(5)
			c.g.Arrive(2)
			c.after(100*time.Microsecond, 3)
			c.takes(time.Second, 100*time.Microsecond)
		},
		"not long where the last one was quick": func(c *lingerTest) {
			c.after(100*time.Microsecond, 1)
			c.await(5, 50*time.Microsecond, maxLatencyFactor*50*time.Microsecond)
		},
		"longer while they keep coming": func(c *lingerTest) {
			c.after(maxLinger/2, 50)
			c.after(maxLinger*3/2, 50)
			c.await(100, time.Second, maxLinger*3/2)
		},
		"but not forever": func(c *lingerTest) {
			for i := range 6 {
				c.after(maxLinger/2+time.Duration(i)*maxLinger, 64>>i)
			}
			c.await(128, time.Second, (1+maxExtensions)*maxLinger)
		},
		"briefly for few clients":     func(c *lingerTest) { c.await(5, time.Minute, minLinger) },
		"never longer than the limit": func(c *lingerTest) { c.await(5000, time.Minute, maxLinger) },
		"long enough to write many replies": func(c *lingerTest) {
			c.after(2*minLinger, 50)
			c.await(50, time.Millisecond, 2*minLinger)
		},
		"seldom where they do not come back": func(c *lingerTest) {
			const rounds = 1000
			waits := 0
			for range rounds {
				start := time.Now()
				c.g.Expect(5)
				c.g.Await(c.t.Context(), time.Millisecond)
				if time.Since(start) > 0 {
					waits++
				}
			}
			if waits > 25 {
				c.t.Errorf("waited %d times of %d", waits, rounds)
			}
		},
		"seldom where clients come at an even pace": func(c *lingerTest) {
			const rounds, took, each = 1000, 500 * time.Microsecond, 5
			waited, waiting := time.Duration(0), each
			for range rounds {
				c.g.Arrive(each) // while the batch is in flight
				c.g.Expect(waiting)
				var next []*time.Timer
				for i := range waiting {
					next = append(next, time.AfterFunc(time.Duration(i+1)*took/each, func() { c.g.Arrive(1) }))
				}
				start := time.Now()
				c.g.Await(c.t.Context(), took)
				waited, waiting = waited+time.Since(start), each+int(time.Since(start)*each/took)
				for _, t := range next {
					t.Stop()
				}
			}
			if waited > rounds*took/20 {
				c.t.Errorf("waited for %s in each round", waited/rounds)
			}
		},
		"again once they do": func(c *lingerTest) {
			c.await(5, time.Millisecond, time.Millisecond)
			c.await(5, time.Millisecond, 0) // skipped
			c.after(100*time.Microsecond, 5)
			c.await(5, time.Millisecond, 100*time.Microsecond)
			c.after(100*time.Microsecond, 5)
			c.await(5, time.Millisecond, 100*time.Microsecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(&lingerTest{t: t, g: NewLinger()}) })
		})
	}
}
