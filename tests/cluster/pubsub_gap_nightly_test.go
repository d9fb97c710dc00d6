//go:build integration && nightly

package cluster

import (
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A follower that catches up from a snapshot has no notifications for the entries that it skips.
func TestSnapshotDisconnectsSubscribersOfNotifications(t *testing.T) {
	t.Parallel()
	const entries = 5000 // more than a leader keeps after a snapshot
	c := proc.StartCluster(t, 3, "--notify-keyspace-events", "KEA")
	leader, follower := c.Leader(), c.Follower()
	events, news := subscribeRaw(t, follower, "SUBSCRIBE", "__keyevent@0__:del"), subscribeRaw(t, follower, "SUBSCRIBE", "news")
	follower.Signal(syscall.SIGSTOP)
	for i := range 2 * entries {
		if leader.MustDo("SET", "k", i); i == entries {
			leader.MustDo("DEL", "k")
		}
	}
	leader.MustDo("RAFT.SNAPSHOT")
	follower.Signal(syscall.SIGCONT)
	events.wantDisconnect()
	follower.MustDo("PUBLISH", "news", "m")
	news.wantPayload("m")
}
