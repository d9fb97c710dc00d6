//go:build integration || race

package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/entry"
)

// request starts an operation through a node, and reports its error to done.
type request func(t *testing.T, tn *testNode, done func(error))

func writeRequest(cmd string, forward bool) request {
	return func(_ *testing.T, tn *testNode, done func(error)) {
		tn.Submit([]api.Proposal{{
			Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(cmd)}}},
			Proto:    2, Forward: forward, Done: func(_ []byte, err error) { done(err) },
		}})
	}
}

func readRequest(t *testing.T, tn *testNode, done func(error)) {
	_, err := tn.FollowerBarrier(t.Context())
	done(err)
}

// expiredKeyRequest is a read that has found an expired key while a large write is pending.
func expiredKeyRequest(t *testing.T, tn *testNode, done func(error)) {
	writeRequest(setOfSize(1500), false)(t, tn, func(error) {})
	time.Sleep(time.Second)
	done(tn.Tick(t.Context(), time.Now().UnixMilli()))
}

// Without a working majority, each request ends in time with an error that names the cause.
func TestErrorsWithoutMajority(t *testing.T) {
	const wait, outcome, slack = 5 * time.Second, 10 * time.Second, 1500 * time.Millisecond
	const stalled, alone = "entries do not reach a majority", "reaches only 1 of 3 voters"
	stall := func(t *testing.T, nodes []*testNode, links badLinks) {
		nodes[2].stop(t)
		links[0][1].maxSize.Store(1400)
	}
	lossy := func(_ *testing.T, _ []*testNode, links badLinks) {
		links[1][0].maxSize.Store(1400)
		links[1][2].maxSize.Store(1400)
	}
	isolate := func(node int) func(*testing.T, []*testNode, badLinks) {
		return func(_ *testing.T, _ []*testNode, links badLinks) { links.limitPackets(node, 1) }
	}
	for name, tt := range map[string]struct {
		fault   func(*testing.T, []*testNode, badLinks)
		via     int
		request request
		want    error
		cause   string
		limit   time.Duration
	}{
		"write on a stalled leader":       {stall, 0, writeRequest(setOfSize(1500), false), api.ErrUnknownOutcome, stalled, outcome},
		"large write on a stalled leader": {stall, 0, writeRequest(setOfSize(2<<20), false), api.ErrNoLeader, stalled, outcome},
		"expired key on a stalled leader": {stall, 0, expiredKeyRequest, api.ErrNoLeader, stalled, outcome},
		"forwarded to a stalled leader":   {stall, 1, writeRequest(setOfSize(1500), true), api.ErrUnknownOutcome, stalled, outcome + lease.MinLength},
		"forwarded over a lossy link":     {lossy, 1, writeRequest(setOfSize(1500), true), api.ErrNoLeader, "no answer", 2 * outcome},
		"write on an isolated leader":     {isolate(0), 0, writeRequest("SET k v", false), api.ErrUnknownOutcome, alone, outcome},
		"read on an isolated leader":      {isolate(0), 0, readRequest, api.ErrNoLeader, alone, 2 * wait},
		"forwarded by an isolated node":   {isolate(1), 1, writeRequest("SET k v", true), api.ErrNoLeader, alone, wait},
		"read on an isolated follower":    {isolate(1), 1, readRequest, api.ErrNoLeader, alone, 2 * wait},
	} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := threeNodes(t)
			links := clusterWithLinks(t, nodes...)
			settle(t, nodes...)
			time.Sleep(time.Second) // simulated; lets the nodes poll each other
			tt.fault(t, nodes, links)
			result := make(chan error, 1)
			go tt.request(t, nodes[tt.via], func(err error) { result <- err })
			select {
			case err := <-result:
				if !errors.Is(err, tt.want) || !strings.Contains(api.CauseSuffix(err), tt.cause) {
					t.Errorf("got %v, want %v with the cause %q", err, tt.want, tt.cause)
				}
			case <-time.After(tt.limit + slack):
				t.Errorf("no reply within %v", tt.limit+slack)
			}
		}))
	}
}
