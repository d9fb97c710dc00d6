//go:build nightly

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestTopologyWhileAGroupIsDown(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	home := s.Home.Nodes[0]
	homeName := home.MustDo("CLUSTER", "MYID")
	g2 := s.Add("g2", 2)
	s.WaitBalanced()
	leader, follower := g2.Leader(), g2.Follower()
	leaderName, followerName := leader.MustDo("CLUSTER", "MYID"), follower.MustDo("CLUSTER", "MYID")
	if leaderName == homeName || followerName == homeName || home.MustDo("CLUSTER", "MYSHARDID") == leader.MustDo("CLUSTER", "MYSHARDID") {
		t.Error("two groups share a node name or a shard ID")
	}
	masters := "[[:0 :8191 " + slotsNode(home.RESP, homeName) + "] [:8192 :16383 "
	for _, n := range []*proc.Node{home, leader, follower} {
		c := dialText(t, n.RESP).await("CLUSTER SLOTS", masters+slotsNode(leader.RESP, leaderName)+" "+slotsNode(follower.RESP, followerName)+"]]")
		c.send("CLUSTER INFO").want("cluster_known_nodes:3\r\ncluster_size:2\r\n")
		c.send("CLUSTER SHARDS").want(fmt.Sprint("[slots [:8192 :16383] nodes [[id ", leaderName))
		c.send(fmt.Sprint("CLUSTER REPLICAS ", leaderName)).want(fmt.Sprint("[", followerName, " ", follower.RESP))
		c.send(fmt.Sprint("CLUSTER REPLICAS ", followerName)).want("not a master")
		c.send("CLUSTER SETSLOT 1 STABLE").want("RAFT.GROUP")
		if got := c.send("CLUSTER NODES").next(); strings.Count(got, "myself") != 1 || strings.Count(got, "master") != 2 {
			t.Errorf("got %s, want two masters and one myself", got)
		}
	}

	follower.Kill()
	dialText(t, leader.RESP).await("CLUSTER INFO", "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:8192\r\n").
		send("CLUSTER SLOTS", "GET bar").want(masters, "MOVED 5061 "+home.RESP)
	dialText(t, home.RESP).send("CLUSTER SLOTS", "CLUSTER INFO", "PUBLISH c m").want(masters, "cluster_state:ok", ":0")
	proc.Must(t, g2.Client().Set(ctx, "bar", 1, 0).Err())
	home.WaitReady(proc.Timeout)
}
