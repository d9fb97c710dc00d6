package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wantAtEveryNode checks a command's reply at each running node.
func wantAtEveryNode(t *testing.T, c *proc.Cluster, want string, args ...any) {
	t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		if got := fmt.Sprint(n.MustDo(args...)); got != want {
			t.Errorf("%s: %v: got %s, want %s", n.ID, args, got, want)
		}
	}
}

// subscribe returns a client that is subscribed to channel.
func subscribe(t *testing.T, n *proc.Node, channel string) *redis.PubSub {
	t.Helper()
	sub := plain(t, n, func(o *redis.Options) { o.ClientName = "worker" }).Subscribe(ctx, channel)
	t.Cleanup(func() { sub.Close() })
	_, err := sub.ReceiveTimeout(ctx, proc.Timeout)
	proc.Must(t, err)
	return sub
}

// Redisson's JCache waits for an answer from each receiver that a script's PUBLISH reports.
func testScriptCountsReceivers(t *testing.T, c *proc.Cluster) {
	const byKey, byArgument = "return redis.call('PUBLISH', KEYS[1], 'm')", "return redis.call(ARGV[1], ARGV[2], 'm')"
	subscribe(t, c.Follower(), "other")
	wantAtEveryNode(t, c, "0", "EVAL", byKey, 1, "news")
	for _, n := range c.Nodes {
		subscribe(t, n, "news")
	}
	wantAtEveryNode(t, c, "3", "EVAL", byKey, 1, "news")
	wantAtEveryNode(t, c, "3", "EVAL", byArgument, 0, "PUBLISH", "news")
	wantAtEveryNode(t, c, "0", "EVAL", byArgument, 0, "SPUBLISH", "news")

	patterns := plain(t, c.Follower()).PSubscribe(ctx, "n*")
	defer patterns.Close()
	_, err := patterns.ReceiveTimeout(ctx, proc.Timeout)
	proc.Must(t, err)
	wantAtEveryNode(t, c, "4", "EVALSHA", c.Leader().MustDo("SCRIPT", "LOAD", byKey), 1, "news")
}

// Three forwarding nodes count their subscribers and clients like one Redis.
func testOneRedisBehindEveryNode(t *testing.T, c *proc.Cluster) {
	const expire = "local n = 0 for i=1,3 do if redis.call('PUBLISH','c',i)==0 then break end n = i end return n"
	proc.Eventually(t, proc.Timeout, "a script to find no subscriber", func() error {
		return has(c.Leader().MustDo("EVAL", "return 'got ' .. redis.call('PUBLISH', 'c', 'm')", 0), "got 0")
	})
	first := subscribe(t, c.Follower(), "c")
	wantAtEveryNode(t, c, "3", "EVAL", expire, 0)
	for range 3 * len(c.Nodes) {
		_, err := first.ReceiveTimeout(ctx, proc.Timeout)
		proc.Must(t, err)
	}
	wantAtEveryNode(t, c, "1", "PUBLISH", "c", "m")
	killed := c.Leader().MustDo("CLIENT", "KILL", "TYPE", "pubsub")
	if killed != int64(1) {
		t.Errorf("CLIENT KILL closed %v connections, want 1", killed)
	}
	wantAtEveryNode(t, c, "0", "PUBLISH", "c", "m")
	wantAtEveryNode(t, c, "0", "EVAL", expire, 0)

	for _, n := range c.Nodes {
		subscribe(t, n, "c")
	}
	wantAtEveryNode(t, c, "3", "PUBLISH", "c", "m")
	wantAtEveryNode(t, c, "[c 3]", "PUBSUB", "NUMSUB", "c")
	wantAtEveryNode(t, c, "[c 1]", "RAFT.NODE", "PUBSUB", "NUMSUB", "c")
	for _, n := range c.Nodes {
		tx := plain(t, n).TxPipeline()
		tx.Set(ctx, "k", "v", 0)
		receivers := tx.Publish(ctx, "c", "m")
		if _, err := tx.Exec(ctx); err != nil || receivers.Val() != 3 {
			t.Errorf("%s: PUBLISH in a transaction: got %d (%v), want 3", n.ID, receivers.Val(), err)
		}
		ids := make(map[string]bool)
		for line := range strings.Lines(n.MustDo("CLIENT", "LIST", "NAME", "worker").(string)) {
			ids[strings.Fields(line)[0]] = true
		}
		if len(ids) != 3 {
			t.Errorf("%s lists the workers %v, want three", n.ID, ids)
		}
	}

	c.Leader().Kill()
	c.Leader()
	wantAtEveryNode(t, c, "2", "PUBLISH", "c", "m")
	wantAtEveryNode(t, c, "[c 2]", "PUBSUB", "NUMSUB", "c")
	wantAtEveryNode(t, c, "OK", "CLIENT", "UNPAUSE")
}

// The leader's slow log names the client of a command that a follower has forwarded.
func testSlowlogOfForwardedCommand(t *testing.T, c *proc.Cluster) {
	leader := c.Leader()
	leader.MustDo("CONFIG", "SET", "slowlog-log-slower-than", 0)
	proc.Must(t, plain(t, c.Follower(), func(o *redis.Options) { o.ClientName = "janitor" }).FlushAll(ctx).Err())
	entries, err := leader.Client().SlowLogGet(ctx, -1).Result()
	proc.Must(t, err)
	for _, e := range entries {
		if strings.EqualFold(e.Args[0], "FLUSHALL") && strings.HasPrefix(e.ClientAddr, "127.") && e.ClientName == "janitor" {
			return
		}
	}
	t.Errorf("no FLUSHALL by the janitor in %+v", entries)
}
