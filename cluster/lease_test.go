package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/entry"
)

// A pending is the outcome of a proposal.
type pending struct {
	done  chan struct{}
	reply string
	err   error
}

func leased(l *lease.Lease, forward bool, cmd string) (api.Proposal, *pending) {
	p := &pending{done: make(chan struct{})}
	return api.Proposal{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(cmd)}}}, Proto: 2, Forward: forward, Lease: l,
		Done: func(reply []byte, err error) {
			p.reply, p.err = string(reply), err
			close(p.done)
		},
	}, p
}

func (tn *testNode) submitLeased(l *lease.Lease, forward bool, cmd string) *pending {
	p, outcome := leased(l, forward, cmd)
	tn.Submit([]api.Proposal{p})
	return outcome
}

func (p *pending) want(t *testing.T, reply string, err error) {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(time.Minute): // simulated
		t.Fatal("no outcome")
	}
	if p.reply != reply || !errors.Is(p.err, err) {
		t.Fatalf("got %q, %v, want %q, %v", p.reply, p.err, reply, err)
	}
}

func leaseFor(d time.Duration) *lease.Lease {
	l := lease.New()
	l.Extend(lease.Now().Add(d))
	return l
}

// A write whose lease has lapsed has no effect until the lease is renewed, and none at all if it expires.
func TestLapsedLeaseSuspendsWrites(t *testing.T) {
	for name, cmd := range map[string]string{"short": "LPUSH list x", "chunked": "LPUSH list " + setOfSize(2 << 20)[8:], "blocking": "BLMOVE from list LEFT LEFT 0"} {
		for _, at := range []string{"leader", "follower"} {
			t.Run(name+" at the "+at, simulated(func(t *testing.T) {
				nodes := trio(t)
				leader := leaderOf(t, nodes)
				node := leader
				if at == "follower" {
					node = othersOf(nodes, leader)[0]
				}
				start := func(l *lease.Lease) *pending {
					p, outcome := leased(l, node != leader, cmd)
					if name == "blocking" {
						node.Wait(p)
					} else {
						node.Submit([]api.Proposal{p})
					}
					return outcome
				}
				renewed, sealed := lease.New(), lease.New()
				first, second := start(renewed), start(sealed)
				leader.write(t, "RPUSH from x x")
				time.Sleep(7 * time.Second) // simulated; longer than the wait for a leader
				if got := leader.read(t, "LLEN list"); got != ":0\r\n" {
					t.Fatalf("before the renewal: got %q, want 0", got)
				}
				renewed.Extend(lease.Now().Add(time.Minute))
				sealed.Seal()
				if name == "blocking" {
					first.want(t, "$1\r\nx\r\n", nil)
				} else {
					first.want(t, ":1\r\n", nil)
				}
				second.want(t, "", api.ErrNoLeader)
				if got := leader.read(t, "LLEN list"); got != ":1\r\n" {
					t.Errorf("got %q, want 1", got)
				}
			}))
		}
	}
}

// A leader stalls with a write in its hands, is deposed, and is elected again after newer writes.
func TestReelectedLeaderDropsExpiredWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var stall atomic.Bool
		nodes, stalled, resume := threeNodes(t), make(chan struct{}), make(chan struct{})
		nodes[0].onBatch = func() {
			if stall.Swap(false) {
				close(stalled)
				<-resume
			}
		}
		clusterWithLinks(t, nodes...)
		l := leaseFor(lease.MinLength)
		l.Seal()
		stall.Store(true)
		old := nodes[0].submitLeased(l, false, "SET k pending")
		<-stalled
		time.Sleep(lease.MinLength) // simulated; the sender answers UNKNOWN now
		must(t, nodes[0].Transfer(background(t), "n2"))
		nodes[1].write(t, "SET k paid")
		must(t, nodes[1].Transfer(background(t), "n1"))
		must(t, nodes[0].leadership.AwaitServing(background(t)))
		close(resume)
		old.want(t, "", api.ErrExpired)
		if got := nodes[0].read(t, "GET k"); got != "$4\r\npaid\r\n" {
			t.Errorf("got %q, want paid", got)
		}
	})
}

// A leader that stalls after the last check cannot be elected again until it has passed the entry to Raft.
func TestPinnedNodeWinsNoElection(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		clusterWithLinks(t, nodes...)
		nodes[1].trans.PinTerm()
		if err := nodes[0].Transfer(background(t), "n2"); err == nil || leaderOf(t, nodes) == nodes[1] {
			t.Fatalf("the transfer returned %v, and %s leads", err, leaderOf(t, nodes).cfg.NodeID)
		}
		nodes[1].trans.UnpinTerm()
		eventually(t, "a transfer", func() bool { return nodes[0].Transfer(background(t), "n2") == nil })
	})
}

// Writes that take many leases' time to reach the leader are only late.
func TestLeasesOutlastSlowLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		links := clusterWithLinks(t, nodes...)
		links[1][0].rate.Store(200 << 10)
		var all []*pending
		for range 40 { // 20 s
			all = append(all, nodes[1].submitLeased(nil, true, setOfSize(100<<10)))
		}
		for _, p := range all {
			p.want(t, "+OK\r\n", nil)
		}
	})
}

// The forwarding RPC cannot renew its lease, so it is resent if it waits too long.
func TestForwardedCommandOutlastsItsLease(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		clusterWithLinks(t, nodes...)
		nodes[0].OnForward(func(ctx context.Context, _ api.Caller, _ [][]byte) ([]byte, error) {
			time.Sleep(3 * lease.MinLength) // simulated
			p := nodes[0].submitLeased(lease.FromContext(ctx), false, "INCR n")
			<-p.done
			return []byte(p.reply), p.err
		})
		if reply, err := nodes[1].Forward(t.Context(), api.Caller{Proto: 2}, words("INCR n")); string(reply) != ":1\r\n" || err != nil {
			t.Errorf("got %q, %v, want 1", reply, err)
		}
	})
}

func TestForwardedCommandExpiresBeforeUnknown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		clusterWithLinks(t, nodes...)
		ctx, giveUp := context.WithCancel(t.Context())
		received := make(chan *lease.Lease, 1)
		nodes[0].OnForward(func(ctx context.Context, _ api.Caller, _ [][]byte) ([]byte, error) {
			received <- lease.FromContext(ctx)
			giveUp()
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if _, err := nodes[1].Forward(ctx, api.Caller{Proto: 2}, words("SET k v")); !errors.Is(err, api.ErrUnknownOutcome) {
			t.Fatalf("got %v, want %v", err, api.ErrUnknownOutcome)
		}
		if got := (<-received).State(lease.Now()); got != lease.Expired {
			t.Errorf("the lease is in state %d, want it expired", got)
		}
	})
}
