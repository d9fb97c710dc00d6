//go:build integration

package cluster

import (
	"net/http"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The password is set while the node is down. Its clients must block, without a time limit, until
// the node has loaded the password.
func testLoadingNodeWaitsForNewPassword(t *testing.T, c *proc.Cluster) {
	n := c.Follower()
	c.WaitCaughtUp(n)
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	c.Leader().MustDo("CONFIG", "SET", "requirepass", "secret")
	finish := startLoading(t, n)
	one := dialInline(t, n)
	one.send("PING\r\n")
	for range 2 { // 2 s each, longer than a leaderless node would wait
		wantStatus(t, n, "/readyz", http.StatusServiceUnavailable)
	}
	finish()
	one.send("", "-NOAUTH")
	one.send("AUTH secret\r\n", "+OK")
}
