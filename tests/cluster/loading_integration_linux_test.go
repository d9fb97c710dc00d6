//go:build integration

package cluster

import (
	"net/http"
	"testing"
)

// The password was set while the node was down. Its clients wait until it knows, however long
// that takes.
func TestLoadingNodeWaitsForNewPassword(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	n := c.Follower()
	c.WaitCaughtUp(n)
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	c.Leader().MustDo("CONFIG", "SET", "requirepass", "secret")
	finish := startLoading(t, n)
	one := talkTo(t, n)
	one.say("PING\r\n")
	for range 2 { // each takes 2 s: longer than a node waits that hears of no leader
		wantStatus(t, n, "/readyz", http.StatusServiceUnavailable)
	}
	finish()
	one.say("", "-NOAUTH")
	one.say("AUTH secret\r\n", "+OK")
}
