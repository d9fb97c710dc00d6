package sharding

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// slotsNode returns the text of a node in CLUSTER SLOTS.
func slotsNode(addr string, name any) string {
	return fmt.Sprintf("[%s %s []]", strings.Replace(addr, ":", " :", 1), name)
}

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

func TestTopologyFromAddToRemove(t *testing.T) {
	t.Parallel()
	homeOutside, g2Outside := ports.Free(t), ports.Free(t)
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--outside-addr", homeOutside), "--outside-addr", g2Outside)
	home, g2 := s.Home.Nodes[0], s.StartGroup("g2", 1).Nodes[0]
	c := dialText(t, g2.RESP).send("CLUSTER SLOTS", "CLUSTER INFO").want("RAFT.GROUP ADD", "cluster_state:fail\r\ncluster_slots_assigned:0")
	homeName, g2Name := home.MustDo("CLUSTER", "MYID"), g2.MustDo("CLUSTER", "MYID")
	wantHTTP := func(method, url, want string) {
		t.Helper()
		client, done := home.HTTPClient()
		defer done()
		request, err := http.NewRequest(method, url, strings.NewReader("v"))
		proc.Must(t, err)
		response, err := client.Do(request)
		proc.Must(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if got := fmt.Sprintf("%d %s %s", response.StatusCode, response.Request.URL.Host, body); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s %s: got %s, %v; want %s", method, url, got, err, want)
		}
	}
	wantHTTP("GET", g2.URL("/readyz"), "200 "+g2.HTTP)
	wantHTTP("PUT", g2.URL("/key/foo"), "RAFT.GROUP ADD")

	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.WaitBalanced()
	for _, addr := range []string{homeOutside, g2Outside} {
		dialText(t, addr).await("CLUSTER SLOTS", "[[:0 :8191 "+slotsNode(homeOutside, homeName)+"] [:8192 :16383 "+slotsNode(g2Outside, g2Name)+"]]")
	}
	for _, method := range []string{"PUT", "GET", "DELETE"} {
		wantHTTP(method, home.URL("/key/foo"), "200 "+g2.HTTP)
		wantHTTP(method, g2.URL("/key/bar"), "200 "+home.HTTP)
	}

	s.Move(0, 16383, "home")
	onlyHome := "[[:0 :16383 " + slotsNode(home.RESP, homeName) + "]]"
	c.send("CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER INFO").want(onlyHome, "[slots [] nodes", "cluster_known_nodes:2\r\ncluster_size:1")
	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	dialText(t, home.RESP).await("CLUSTER INFO", "cluster_known_nodes:1")
	c.await("PUBLISH c m", "was removed").send("CLUSTER SLOTS", "CLUSTER NODES").want(onlyHome, "myself,master")
	wantHTTP("PUT", g2.URL("/key/foo"), "200 "+home.HTTP)
}
