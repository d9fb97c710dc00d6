package read

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The next round first asks the voters that answered the last one.
func TestResponsiveFirst(t *testing.T) {
	var rs roundQueue
	rs.responsive.Store(&[]string{"d", "b"})
	for range 50 {
		got := rs.responsiveFirst([]string{"a", "b", "c", "d", "e"})
		if first := got[0] + got[1]; first != "db" && first != "bd" {
			t.Fatalf("asked in the order %v, though b and d answered last time", got)
		}
	}
}

// Readers arrive at a steady rate, and each joins a round that starts after its arrival. On slow
// links it waits little more than one round trip; on fast links it waits for the previous round.
func TestRoundsOverlapOnSlowLinks(t *testing.T) {
	for _, tt := range []struct {
		trip, longest time.Duration
		fastReadIndex int
	}{
		{minOverlapRTT / 2, minOverlapRTT * 2, 1},
		{20 * time.Millisecond, 26 * time.Millisecond, maxRounds},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			rs, start := newRoundQueue(), time.Now()
			var all sync.WaitGroup
			var mu sync.Mutex
			running, most, longest := 0, 0, time.Duration(0)
			count := func(by int) {
				mu.Lock()
				defer mu.Unlock()
				running += by
				most = max(most, running)
			}
			go rs.serve(ctx, func(r *Round) error {
				r.began = time.Since(start)
				count(1)
				defer count(-1)
				time.Sleep(tt.trip)
				return nil
			})
			for i := range 8000 {
				time.Sleep(tt.trip / 20)
				all.Go(func() {
					came, r := time.Since(start), rs.join()
					if <-r.done; r.began < came {
						t.Errorf("a reader that came at %s is in a round that began at %s", came, r.began)
					}
					mu.Lock()
					defer mu.Unlock()
					if i > 6000 { // the round trip is known by then
						longest = max(longest, time.Since(start)-came)
					}
				})
			}
			all.Wait()
			cancel()
			if most != tt.fastReadIndex || longest > tt.longest {
				t.Errorf("round trip %s: %d rounds at once, and a reader waited for %s", tt.trip, most, longest)
			}
		})
	}
}

// A reader of a slow round gets control back, so that it can watch its context.
func TestAwaitBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quick, slow, start := newRound(), newRound(), time.Now()
		time.AfterFunc(briefWait/2, quick.finish)
		if done := quick.awaitBriefly(); !done || time.Since(start) != briefWait/2 {
			t.Errorf("quick round: done is %v after %s", done, time.Since(start))
		}
		if done := slow.awaitBriefly(); done || time.Since(start) != briefWait {
			t.Errorf("slow round: done is %v after %s", done, time.Since(start))
		}
		if slow.finish(); !slow.awaitBriefly() {
			t.Error("the slow round is not done after finish")
		}
	})
}
