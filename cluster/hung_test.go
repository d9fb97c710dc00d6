package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// forwardedWaiter starts a blocking command on a follower, with no session to cancel it on timeout.
func (tn *testNode) forwardedWaiter(t *testing.T, call string) *waitTest {
	w := &waitTest{t: t, call: call, outcome: make(chan string, 1)}
	w.cancel = tn.Wait(api.Proposal{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(call)}}}, Proto: 2, Forward: true,
		Done: func(reply []byte, err error) {
			if err != nil {
				reply = []byte(err.Error())
			}
			w.outcome <- string(reply)
		},
	})
	return w
}

// hang makes a follower look paused to its leader: its connections stay open, but it answers no
// poll and opens no feed until resume is called.
func hang(t *testing.T, follower, leader *testNode) (resume func()) {
	resumed := make(chan struct{})
	follower.trans.Handle(rpc.KindProgress, false, func(_ context.Context, from transport.Peer, text []byte) ([]byte, error) {
		<-resumed
		return follower.peers.HandleProgress(from.ID, text)
	})
	leader.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) {
		<-resumed
		leader.proposalForwarder.Leader.Serve(leader.tasks.Ctx, f)
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	t.Cleanup(resume)
	return resume
}

func leaderAndFollower(t *testing.T) (leader, follower *testNode) {
	nodes := trio(t)
	leader = leaderOf(t, nodes)
	follower = othersOf(nodes, leader)[0]
	follower.read(t, "GET k")
	return leader, follower
}

func TestLeaderEndsForwardedWaitAtItsTimeout(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader, follower := leaderAndFollower(t)
		short, long := follower.forwardedWaiter(t, "BRPOP q 0.5"), follower.forwardedWaiter(t, "BRPOP q 1e12")
		time.Sleep(600 * time.Millisecond)
		leader.write(t, "LPUSH q first second")
		short.want(api.ErrOutdated.Error())
		long.want("first")
		if got := leader.read(t, "LLEN q"); got != ":1\r\n" {
			t.Errorf("LLEN = %q, want 1", got)
		}
	})
}

func TestHungFollowerTakesNoJobs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader, follower := leaderAndFollower(t)
		w := follower.forwardedWaiter(t, "BRPOP q 0")
		eventually(t, "the leader has the waiter", leader.outbox.Waiters.Any)
		resume := hang(t, follower, leader)
		time.Sleep(2500 * time.Millisecond)
		leader.write(t, "LPUSH q first second")
		if got := leader.read(t, "LLEN q"); got != ":2\r\n" {
			t.Errorf("LLEN = %q, want 2", got)
		}
		w.wantNone()
		resume()
		w.want("first")
		if got := leader.read(t, "LLEN q"); got != ":1\r\n" {
			t.Errorf("LLEN after the follower resumed = %q, want 1", got)
		}
	})
}

// A follower that is applying a slow entry keeps its position in the wait list.
func TestBusyFollowerKeepsItsWaiters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		leader, follower := leaderAndFollower(t)
		first := follower.forwardedWaiter(t, "BRPOP q 0")
		eventually(t, "the leader has the waiter", leader.outbox.Waiters.Any)
		second := leader.waiter(t, "BRPOP q 0")
		follower.machine.OnSignals(slowEntry{sync.OnceFunc(func() { time.Sleep(5 * time.Second) })})
		leader.write(t, "SET slow entry")
		time.Sleep(4 * time.Second)
		leader.write(t, "LPUSH q job")
		first.wantNone()
		first.want("job")
		second.wantNone()
	})
}

// slowEntry calls pause at the start of each entry, while the applier holds the Machine's lock.
type slowEntry struct{ pause func() }

func (s slowEntry) Any() bool         { s.pause(); return false }
func (slowEntry) Signal([]fsm.Signal) {}
