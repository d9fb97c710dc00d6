package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// After CLIENT CAPA redirect, a blocked client is sent to the next leader and stays connected.
func testBlockedClientIsRedirected(t *testing.T, c *proc.Cluster) {
	leader, next := c.Leader(), c.Follower()
	conn := plainAt(t, leader.RESP).Conn()
	defer conn.Close()
	proc.Must(t, conn.Do(ctx, "CLIENT", "CAPA", "redirect").Err())
	ended := make(chan error, 1)
	go func() { ended <- conn.BLPop(ctx, 0, "jobs").Err() }()
	proc.Eventually(t, proc.Timeout, "it waits", func() error { return has(leader.MustDo("INFO", "clients"), "blocked_clients:1") })
	leader.MustDo("RAFT.TRANSFER", next.ID)
	proc.Must(t, has(<-ended, "REDIRECT "+next.RESP))
	proc.Must(t, conn.Ping(ctx).Err())
}
