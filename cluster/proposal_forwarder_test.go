package cluster

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// relay runs a command on the current leader, as a session does.
func (tn *testNode) relay(cmd string) (reply string, err error) {
	for forward := true; ; {
		done := make(chan struct{})
		tn.Submit([]api.Proposal{{
			Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(cmd)}}}, Proto: 2, Forward: forward,
			Done: func(b []byte, e error) {
				reply, err = string(b), e
				close(done)
			},
		}})
		<-done
		var other *api.NotLeaderError
		if !errors.Is(err, api.ErrOutdated) && !errors.Is(err, api.ErrNoLeader) && !errors.As(err, &other) {
			return reply, err
		}
		forward = !tn.reader.IsLeader()
	}
}

// brittle is a feed that breaks after some messages in either direction.
type brittle struct {
	*transport.Feed
	left atomic.Int64
}

func (b *brittle) count() {
	if b.left.Add(-1) == 0 {
		b.Close()
	}
}

func (b *brittle) Send(code uint8, body []byte) error {
	b.count()
	return b.Feed.Send(code, body)
}

func (b *brittle) Receive() (uint8, []byte, error) {
	defer b.count()
	return b.Feed.Receive()
}

func TestFeedBreaksWithinATerm(t *testing.T) { simulate(t, testFeedBreaksWithinATerm) }
func testFeedBreaksWithinATerm(t *testing.T) {
	nodes := trio(t)
	var feeds atomic.Int64
	for _, tn := range nodes {
		tn.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) {
			b := &brittle{Feed: f}
			b.left.Store(1 + feeds.Add(1)%9)
			tn.proposalForwarder.Leader.Serve(tn.tasks.Ctx, b)
		})
	}
	follower := othersOf(nodes, leaderOf(t, nodes))[0]
	follower.read(t, "GET k")
	const clients, writes = 4, 40
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			for i := 1; i <= writes; i++ {
				if got, err := follower.relay(fmt.Sprint("INCR n", c)); got != fmt.Sprintf(":%d\r\n", i) || err != nil {
					t.Errorf("INCR number %d: %q, %v", i, got, err)
					return
				}
			}
		})
	}
	all.Wait()
	for _, tn := range nodes {
		for c := range clients {
			if got := tn.read(t, fmt.Sprint("GET n", c)); got != fmt.Sprintf("$2\r\n%d\r\n", writes) {
				t.Errorf("%s has %q", tn.cfg.NodeID, got)
			}
		}
	}
	if feeds.Load() < 9 {
		t.Errorf("only %d feeds", feeds.Load())
	}
}

// The follower treats a command as blocking but the leader does not. It was applied, so it must not
// be reported as canceled.
func TestForwardedWaitThatNeverWaits(t *testing.T) { simulate(t, testForwardedWaitThatNeverWaits) }
func testForwardedWaitThatNeverWaits(t *testing.T) {
	nodes := trio(t)
	follower := othersOf(nodes, leaderOf(t, nodes))[0]
	follower.read(t, "GET k")
	for i := 1; i <= 20; i++ {
		done := make(chan string, 1)
		follower.Wait(api.Proposal{
			Proposal: entry.Proposal{Commands: []entry.Command{{Args: words("INCR n")}}}, Proto: 2, Forward: true,
			Done: func(b []byte, err error) { done <- fmt.Sprint(string(b), err) },
		})
		if got, want := <-done, fmt.Sprintf(":%d\r\n<nil>", i); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestNoForwardingBelowItsVersion(t *testing.T) { simulate(t, testNoForwardingBelowItsVersion) }
func testNoForwardingBelowItsVersion(t *testing.T) {
	nodes := trioBelow(t, feature.Forwarding)
	follower := othersOf(nodes, leaderOf(t, nodes))[0]
	follower.read(t, "GET k")
	var other *api.NotLeaderError
	eventually(t, "it names the leader", func() bool {
		done := make(chan error, 1)
		follower.Submit([]api.Proposal{{
			Proposal: entry.Proposal{Commands: []entry.Command{{Args: words("SET k v")}}}, Proto: 2, Forward: true,
			Done: func(_ []byte, err error) { done <- err },
		}})
		return errors.As(<-done, &other)
	})
	if got := follower.read(t, "GET k"); got != "$-1\r\n" {
		t.Errorf("got %q", got)
	}
}
