//go:build integration

package sharding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestPublishReachesAllGroups(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 2))
	g2 := s.StartGroup("g2", 2)
	nodes := slices.Concat(s.Home.Nodes, g2.Nodes)
	var subscribers []*textConn
	for _, n := range nodes {
		if n == g2.Nodes[0] { // the home group's subscriptions precede the second group, which accepts none while it waits
			s.Admin("RAFT.GROUP", "ADD", "g2", n.Raft)
			s.WaitBalanced()
		}
		subscribers = append(subscribers, dialText(t, n.RESP).send("SUBSCRIBE c").want("[subscribe c :1]"))
	}
	awaitFeeds(t, "PUBLISH c", nodes, subscribers)

	const each = 50
	var publishers []*textConn
	for _, n := range nodes {
		publishers = append(publishers, dialText(t, n.RESP))
	}
	for i := range each * len(nodes) {
		publishers[i%len(nodes)].send(fmt.Sprint("PUBLISH c ", i))
	}
	seen := map[string]bool{}
	for range each * len(nodes) {
		m := subscribers[0].next()
		if seen[m] || !strings.HasPrefix(m, "[message c ") {
			t.Fatalf("got %q, want a new message", m)
		}
		seen[m] = true
		for _, c := range subscribers[1:] {
			c.want(m)
		}
	}

	s.Admin("RAFT.TRANSFER", s.Home.Follower().ID)
	awaitFeeds(t, "PUBLISH c", nodes, subscribers)
	dialText(t, g2.Leader().RESP).
		send(`EVAL "return redis.call('PUBLISH', 'c', 'script')" 0`, "MULTI", "SET foo 1", "PUBLISH c exec", "EXEC").
		want(":1", "OK", "QUEUED", "QUEUED", "[OK :1]")
	for _, c := range subscribers {
		c.want("[message c script]", "[message c exec]")
	}

	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	s.WaitBalanced()
	subscribers[2].want("EOF")
	dialText(t, nodes[2].RESP).send("SUBSCRIBE c", "PUBLISH c lost").want("CLUSTERDOWN", "CLUSTERDOWN")
	awaitFeeds(t, "PUBLISH c", nodes[:2], subscribers[:2])
}
