package batch

import (
	"testing"
	"testing/synctest"
	"time"
)

// crowdTest is a Linger in a bubble with fake time.
type crowdTest struct {
	t *testing.T
	g *Linger
}

// after lets that many clients come after that time.
func (c *crowdTest) after(d time.Duration, n int) {
	time.AfterFunc(d, func() { c.g.Come(n) })
}

// await answers that many clients, and takes want of fake time.
func (c *crowdTest) await(last int, took, want time.Duration) {
	c.t.Helper()
	c.g.Expect(last)
	c.takes(took, want)
}

func (c *crowdTest) takes(took, want time.Duration) {
	c.t.Helper()
	start := time.Now()
	c.g.Await(c.t.Context(), took)
	if d := time.Since(start); d != want {
		c.t.Errorf("waited %s, want %s", d, want)
	}
	synctest.Wait()
}

func TestAwait(t *testing.T) {
	for name, run := range map[string]func(c *crowdTest){
		"one alone is not delayed": func(c *crowdTest) { c.await(1, time.Second, 0) },
		"until all are back": func(c *crowdTest) {
			c.after(100*time.Microsecond, 2)
			c.after(200*time.Microsecond, 3)
			c.await(5, 500*time.Microsecond, 200*time.Microsecond)
			c.takes(time.Second, 0) // nobody was answered since
		},
		"beside those that wait already": func(c *crowdTest) {
			c.g.Come(4)
			c.after(100*time.Microsecond, 3)
			c.await(3, 500*time.Microsecond, 100*time.Microsecond)
		},
		"not for those that are back before the wait": func(c *crowdTest) {
			c.g.Expect(5)
			c.g.Come(2)
			c.after(100*time.Microsecond, 3)
			c.takes(time.Second, 100*time.Microsecond)
		},
		"not long where the last one was quick": func(c *crowdTest) {
			c.after(100*time.Microsecond, 1)
			c.await(5, 50*time.Microsecond, mostTimes*50*time.Microsecond)
		},
		"longer while they keep coming": func(c *crowdTest) {
			c.after(most/2, 50)
			c.after(most*3/2, 50)
			c.await(100, time.Second, most*3/2)
		},
		"but not for ever": func(c *crowdTest) {
			for i := range 6 {
				c.after(most/2+time.Duration(i)*most, 64>>i)
			}
			c.await(128, time.Second, (1+mostAgain)*most)
		},
		"never longer than the most": func(c *crowdTest) { c.await(5, time.Minute, most) },
		"seldom where they do not come back": func(c *crowdTest) {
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
		"seldom where clients come at an even pace": func(c *crowdTest) {
			const rounds, took, each = 1000, 500 * time.Microsecond, 5
			waited, waiting := time.Duration(0), each
			for range rounds {
				c.g.Come(each) // while the answer is made
				c.g.Expect(waiting)
				var next []*time.Timer
				for i := range waiting {
					next = append(next, time.AfterFunc(time.Duration(i+1)*took/each, func() { c.g.Come(1) }))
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
		"again once they do": func(c *crowdTest) {
			c.await(5, time.Millisecond, time.Millisecond)
			c.await(5, time.Millisecond, 0) // skipped
			c.after(100*time.Microsecond, 5)
			c.await(5, time.Millisecond, 100*time.Microsecond)
			c.after(100*time.Microsecond, 5)
			c.await(5, time.Millisecond, 100*time.Microsecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(&crowdTest{t: t, g: NewLinger()}) })
		})
	}
}
