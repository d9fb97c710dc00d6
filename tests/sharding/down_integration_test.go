//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// To a leader, followers that hang look the same as a partition.
func testIsolatedFormerLeaderNamesAnotherMaster(t *testing.T, s *proc.Sharded) {
	g2 := s.Groups["g2"]
	former := g2.Leader()
	for _, n := range g2.Nodes {
		if n != former {
			n.Signal(syscall.SIGSTOP)
			defer n.Signal(syscall.SIGCONT)
		}
	}
	c := dialText(t, former.RESP).await("CLUSTER INFO", "cluster_slots_pfail:8192")
	_, master, listed := strings.Cut(c.send("CLUSTER SLOTS").next(), ":8192 :16383 ")
	if !listed || strings.HasPrefix(master, slotsNode(former.RESP, former.MustDo("CLUSTER", "MYID"))) {
		t.Errorf("got %q, want another node than %s first", master, former.RESP)
	}
	c.send("CLUSTER NODES").want("myself,slave")
}

// TCP may deliver a write after a partition, when its client has long continued on another connection.
func TestRoutedWritesFromBeforeAnOutageAreRefused(t *testing.T) {
	t.Parallel()
	const refused = "CLUSTERDOWN The cluster has no leader: this node was cut off after the connection opened; connect again"
	s := proc.StartSharded(t, 1, 1, "--follower-mode", "forward")
	g2 := s.Add("g2", 2)
	s.WaitBalanced()
	n, leader := g2.Follower(), g2.Leader()
	n.Kill()
	n.Start("--leader-wait", "1s").WaitReady(proc.Timeout)
	probe := dialPlain(t, n)
	s.Home.Nodes[0].MustDo("RPUSH", "bar", "a") // bar belongs to home

	old := map[string]plain{}
	for _, write := range []string{"DEL bar", "BLPOP bar 0", "MULTI; DEL bar; EXEC", "FLUSHALL", "FUNCTION FLUSH"} {
		old[write] = dialPlain(t, n)
		old[write].do("PING", "PONG")
	}
	leader.Kill()
	proc.Eventually(t, proc.Timeout, "a refused write", func() error {
		probe.send("PERSIST bar")
		if got := probe.next(); got != refused {
			return fmt.Errorf("got %s, want %s", got, refused)
		}
		return nil
	})
	for write, c := range old {
		c.send(write)
		for range strings.Count(write, ";") { // MULTI and the queued command
			c.next()
		}
		if got := c.next(); got != refused {
			t.Errorf("%s: got %s, want %s", write, got, refused)
		}
	}
	dialPlain(t, n).do("RPUSH bar b", "2")
}

func testApplicationStartsWhileAGroupIsDown(t *testing.T, s *proc.Sharded) {
	s.Admin("CONFIG", "SET", "move-rate", "32mb")
	s.WaitBalanced()
	home, g2 := s.Home.Leader(), s.Groups["g2"].Leader()
	load := func(n *proc.Node, text string) { replyHas(t, n, redis.NewScript(text).Hash(), "SCRIPT", "LOAD", text) }
	start := func(n *proc.Node) {
		load(n, "return 'old'")
		n.MustDo("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('f', function() end)")
		n.MustDo("CONFIG", "SET", "notify-keyspace-events", "Ex")
	}
	start(home)
	g3 := s.Groups["g3"].Leader()
	g3.Kill()
	start(home)
	start(g2)
	awaitReply(t, home, "master,fail", "CLUSTER", "NODES")
	load(g2, "return 'new'")
	g3.Start().WaitReady(proc.Timeout)
	awaitReply(t, g3, "new", "EVALSHA", redis.NewScript("return 'new'").Hash(), 0)
	home.Kill()
	load(g2, "return 'old'")
}
