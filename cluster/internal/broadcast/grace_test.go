package broadcast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// stall is longer than every timeout but within the grace period.
const stall = maxGrace * 3 / 4

// followPaused makes n join leader, and then read nothing for d.
func (n *node) followPaused(leader *node, d time.Duration) {
	ours, theirs := feed(n.id, leader.id)
	paused := &pausedEnd{ours, make(chan struct{})}
	time.AfterFunc(d, func() { close(paused.resume) })
	go leader.Accept(theirs)
	go n.Follow(paused, 1)
	synctest.Wait()
}

func TestNewLeaderWaitsForAStalledFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.othersAlive.Store(true)
		a.Lead(1, always, []string{"b"})
		a.Post(api.Message{Channel: []byte("1")})
		time.Sleep(stall)
		b.follow(a, 1)
		b.want(t, "1=/0")
	})
}

// The message that a stalled leader never sequenced, and one that followed it, go to the next leader.
func TestFollowerDrainsAStalledLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		b.othersAlive.Store(true)
		a.Lead(1, func() bool { return false }, nil)
		f, ended := b.follow(a, 1)
		synctest.Wait()
		b.Post(api.Message{Channel: []byte("1")})
		b.Drain(t.Context(), f)
		b.Post(api.Message{Channel: []byte("2")})
		time.Sleep(stall)
		a.StepDown()
		<-ended
		b.Lead(2, always, nil)
		b.want(t, "1=/0", "2=/0")
	})
}

// A message that is published after the election is not sent to a leader that never recovers.
func TestDrainingFollowerHoldsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.Lead(1, func() bool { return false }, nil)
		f, ended := b.follow(a, 1)
		synctest.Wait()
		b.Drain(t.Context(), f)
		b.Post(api.Message{Channel: []byte("1")})
		<-ended
		b.Lead(2, always, nil)
		b.want(t, "1=/0")
	})
}

// Each wait for a node that never answers ends when that node stops counting as alive, within its bounds.
func TestGracePeriodEnds(t *testing.T) {
	for _, wait := range []struct {
		name    string
		timeout time.Duration
		run     func(t *testing.T, n, other *node)
	}{
		{"join", joinTimeout, func(t *testing.T, n, other *node) {
			n.Lead(1, always, []string{other.id})
			n.mustPublish(t, "1")
		}},
		{"drain", drainTimeout, func(t *testing.T, n, other *node) {
			other.Lead(1, always, nil)
			f, ended := n.follow(other, 1)
			n.Drain(t.Context(), f)
			<-ended
		}},
		{"leave", joinTimeout, func(_ *testing.T, n, other *node) {
			n.Lead(1, always, nil)
			other.followPaused(n, 2*maxGrace)
			n.Leave()
		}},
	} {
		t.Run(wait.name, func(t *testing.T) {
			for _, alive := range []time.Duration{0, stall, 2 * maxGrace} {
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(2 * maxGrace) // lets the paused follower end
					n, began := newNode(t, "a"), time.Now()
					n.Alive = func(id string) bool { return id == "b" && time.Since(began) < alive }
					wait.run(t, n, newNode(t, "b"))
					if got, want := time.Since(began), min(max(alive, wait.timeout), maxGrace); got != want {
						t.Errorf("waited %v for a node that was alive for %v, want %v", got, alive, want)
					}
				})
			}
		})
	}
}

// A follower that shuts down does not wait for a leader that has no reason to end the feed.
func TestNoGracePeriodAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		b.othersAlive.Store(true)
		a.Lead(1, always, nil)
		f, ended := b.follow(a, 1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		b.Drain(ctx, f)
		if <-ended; time.Since(began) != drainTimeout {
			t.Errorf("waited %v, want %v", time.Since(began), drainTimeout)
		}
	})
}
