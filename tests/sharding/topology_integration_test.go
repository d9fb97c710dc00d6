//go:build integration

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
