package cloneguard

import (
	"context"
	"testing"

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
