//go:build nightly

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestDeadGroupIsShownAsFailed(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 2)
	g2 := s.Add("g2", 1).Leader()
	s.WaitBalanced()
	g2.Kill()
	for _, n := range s.Home.Nodes {
		dialText(t, n.RESP).await("CLUSTER INFO", "cluster_slots_ok:8192\r\ncluster_slots_pfail:0\r\ncluster_slots_fail:8192").
			await("CLUSTER NODES", "disconnected 8192-16383").await("CLUSTER SHARDS", "health fail").await("CLUSTER SLOTS", ":8192 :16383")
	}
	g2.Start()
	for _, n := range s.Home.Nodes {
		dialText(t, n.RESP).await("CLUSTER INFO", "cluster_slots_ok:16384")
	}
}
