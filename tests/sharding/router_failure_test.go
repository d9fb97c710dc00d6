//go:build integration

package sharding

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A connection that closes without a reply tells a blocked client that it has consumed nothing. The router cannot know
// that once the other group's node has died.
func testRoutedPopHasUnknownOutcome(t *testing.T, r *routed) {
	owner := r.Groups["g2"].Nodes[0]
	monitor, c := dialPlain(t, owner), dialPlain(t, r.Home.Nodes[0])
	monitor.do("MONITOR", "OK")
	c.send("BLPOP {g2}jobs 0")
	for !strings.Contains(monitor.next(), "{g2}jobs") {
	}
	owner.Kill()
	c.expect("UNKNOWN…")
}

// A local read must not lose the connection's own write when a stale replica takes over the routed commands.
func TestRoutedLocalReadsDoNotGoBack(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 2, 2, "--leader-wait", "1s")
	home, first, stale := r.Home.Nodes[0], r.Groups["g2"].Nodes[0], r.Groups["g2"].Nodes[1]
	awaitReply(t, home, "OK", "SET", "{g2}k", "old")
	awaitReply(t, stale, "old", "GET", "{g2}k")
	awaitReply(t, stale, "", "RAFT.SNAPSHOT")

	var c plain
	proc.Eventually(t, proc.Timeout, "a write", func() error {
		c = dialPlain(t, home)
		c.do("RAFT.LEVEL LOCAL", "OK")
		return c.RoundTrip("SET {g2}k new\r\n", "+OK\r\n")
	})
	first.Kill()
	stale.Kill()
	stale.Start() // without a leader, it has only its snapshot
	proc.Eventually(t, proc.Timeout, "a stale read by a new client", func() error {
		return dialPlain(t, home).RoundTrip("RAFT.READ LOCAL GET {g2}k\r\n", "$3\r\nold\r\n")
	})
	c.do("GET {g2}k", "CLUSTERDOWN…")
	c.do("RAFT.READ LOCAL GET {g2}k", "CLUSTERDOWN…")

	c = dialPlain(t, home)
	c.do("RAFT.LEVEL LOCAL", "OK")
	c.send("SET {home}k v; GET {g2}k") // the reads of a pipeline that writes are linearizable
	c.next()
	c.expect("CLUSTERDOWN…")
}

// A restarted node begins with a state from before the cluster was sharded, until it has a leader.
func testRouterAwaitsReplay(t *testing.T, r *routed) {
	r.Admin("CONFIG", "SET", "cross-slot", "split")
	r.Admin("MSET", "{home}a", "1", "{g2}a", "2")
	awaitReply(t, r.Groups["g2"].Nodes[0], "[1 2]", "MGET", "{home}a", "{g2}a")
	for _, tt := range []struct{ group, command, want string }{{"home", "DBSIZE", "2"}, {"g2", "MGET {home}a {g2}a", "[1 2]"}} {
		first, second := r.Groups[tt.group].Nodes[0], r.Groups[tt.group].Nodes[1]
		first.Kill()
		second.Kill()
		first.Start()
		awaitReply(t, first, "PONG", "PING")
		c := dialPlain(t, first)
		c.send(tt.command)
		second.Start()
		c.expect(tt.want)
	}
}

// A node that has not replayed its log must not publish another group's messages in its own group, nor mistake its
// group for a whole cluster.
func testMessagesAwaitReplay(t *testing.T, s *proc.Sharded) {
	sendDuringReplay := func(group, command string) *textConn {
		first, second := s.Groups[group].Nodes[0], s.Groups[group].Nodes[1]
		first.Kill()
		second.Kill()
		first.Start()
		awaitReply(t, first, "PONG", "PING")
		c, loader := dialText(t, first.RESP).send(command), dialText(t, first.RESP).send("SCRIPT LOAD 'return 1'")
		second.Start()
		loader.want(scriptSHA("return 1"))
		return c
	}
	subscriber := dialText(t, s.Home.Leader().RESP).send("SUBSCRIBE news").want("subscribe")
	sendDuringReplay("g2", "PUBLISH news m").want(":0")
	subscriber.want("[message news m]")
	sendDuringReplay("home", "SPUBLISH foo m").want("MOVED 12182 ")
}

// A feed ends soon after its last subscriber has left. A subscriber that arrives just then must miss nothing.
func testRoutedSubscriberWhileTheFeedEnds(t *testing.T, r *routed) {
	publisher := dialPlain(t, r.Groups["g2"].Nodes[0])
	for gap := 200 * time.Millisecond; gap < 400*time.Millisecond; gap += 40 * time.Millisecond {
		c := dialPlain(t, r.Home.Nodes[0])
		c.do("SSUBSCRIBE {g2}c", "[ssubscribe {g2}c 1]")
		publisher.send("SPUBLISH {g2}c m")
		publisher.next()
		c.expect("[smessage {g2}c m]")
		c.Close()
		time.Sleep(gap) // the input: the feed notices at its next confirmation
	}
}
