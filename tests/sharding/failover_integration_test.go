//go:build integration

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A restarted node that has not replayed its log yet must not mistake its group for a whole cluster.
func TestRestartedNodeFindsTheHomeGroup(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1, "--leader-wait", "30s")
	g2 := s.Add("g2", 3)
	s.WaitBalanced()
	for _, n := range g2.Nodes {
		n.Kill()
	}
	first := g2.Nodes[0].Start()
	awaitReply(t, first, "PONG", "PING")
	conn := respclient.Open(t, first.RESP, proc.Timeout)
	proc.Must(t, conn.Send("SCRIPT LOAD 'return 1'\r\n"))
	g2.Nodes[1].Start()
	if got, err := conn.ReadLine(); got != "$40\r\n" {
		t.Errorf("SCRIPT LOAD = %q, %v; want a digest", got, err)
	}
}
