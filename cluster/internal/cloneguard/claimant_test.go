package cloneguard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// vanishingRaft loses its Raft instance after the first call to Raft, as when a pending join is
// abandoned.
type vanishingRaft struct {
	voters
	next *raft.Raft
	stop context.CancelFunc
}

func (n *vanishingRaft) Raft() *raft.Raft {
	r := n.next
	n.next = nil
	n.stop()
	return r
}

func TestWatchSurvivesAnAbandonedJoin(t *testing.T) {
	c, _ := newTestGuard(t, "n1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.Ctx, c.Node = ctx, &vanishingRaft{voters: voters{"n1"}, next: new(raft.Raft), stop: cancel}
	c.Watch() // must not panic
}

func TestSoleVoterListens(t *testing.T) { synctest.Test(t, testSoleVoterListens) }
func testSoleVoterListens(t *testing.T) {
	answered := map[string]verdict{"n2": {}}
	for _, tt := range []struct {
		name     string
		waited   time.Duration
		called   bool
		verdicts map[string]verdict
		want     bool
	}{
		{"no caller", minListenTime, false, nil, true},
		{"the first caller agrees early", 0, true, answered, false},
		{"the caller agrees", minListenTime, true, answered, true},
		{"the caller has not responded", minListenTime, true, nil, false},
		{"the caller never responds", claimTimeout, true, nil, true},
	} {
		g, _ := newTestGuard(t, "n1")
		c := g.claimant
		if c.reachableSince = time.Now().Add(-tt.waited); tt.called {
			c.noteCaller("n2")
		}
		if got := c.hasListened(tt.verdicts); got != tt.want {
			t.Errorf("%s: hasListened = %v, want %v", tt.name, got, tt.want)
		}
	}
}
