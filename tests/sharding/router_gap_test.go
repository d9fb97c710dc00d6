//go:build integration

package sharding

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func (c plain) wantDisconnect() {
	c.t.Helper()
	if v, err := c.Receive(); err == nil || os.IsTimeout(err) {
		c.t.Fatalf("got %s (%v), want the end of the connection", flat(v), err)
	}
}

// A burst of other events in another group costs a routed subscriber nothing.
func TestRoutedSubscriberDuringBurst(t *testing.T) {
	t.Parallel()
	const rounds = 250
	r := startRouted(t, 2, 1)
	r.Admin("CONFIG", "SET", "notify-keyspace-events", "KEA")
	subscriber, writer := dialPlain(t, r.Home.Nodes[0]), r.Groups["g2"].Nodes[0]
	subscriber.do("SUBSCRIBE __keyspace@0__:{g2}quiet", "[subscribe __keyspace@0__:{g2}quiet 1]")
	// Each round causes 400 kB of notifications, and the rounds share one log entry.
	const script = `for i = 1, ARGV[1] do
		for j = 1, 10 do redis.call('SET', KEYS[1], j) end
		redis.call('INCR', KEYS[2])
	end return 1`
	writer.MustDo("EVAL", script, 2, "{g2}"+strings.Repeat("k", 20<<10), "{g2}quiet", rounds)
	writer.MustDo("DEL", "{g2}quiet")
	for range rounds {
		subscriber.expect("[message __keyspace@0__:{g2}quiet incrby]")
	}
	subscriber.expect("[message __keyspace@0__:{g2}quiet del]")
}

// A subscription inside a transaction starts the feed of another group, and is confirmed only when that feed is live.
func TestRoutedSubscriberInATransaction(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 2, 1)
	subscriber, source := dialPlain(t, r.Home.Nodes[0]), r.Groups["g2"].Nodes[0]
	r.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	writer := dialPlain(t, source)
	writer.do("SET {g2}k v", "OK")
	source.Signal(syscall.SIGSTOP)
	defer time.AfterFunc(300*time.Millisecond, func() { source.Signal(syscall.SIGCONT) }).Stop()
	subscriber.do("MULTI", "OK")
	subscriber.do("SUBSCRIBE __keyevent@0__:set", "QUEUED")
	subscriber.do("EXEC", "[[subscribe __keyevent@0__:set 1]]")
	writer.do("SET {g2}k v", "OK")
	subscriber.expect("[message __keyevent@0__:set {g2}k]")
}

// A router that pauses loses only the shard channel that fills its feed, and disconnects that channel's subscriber.
func TestBusyShardChannelAndPausedRouter(t *testing.T) {
	t.Parallel()
	const messages = 50
	r := startRouted(t, 2, 1)
	router, source, payload := r.Home.Nodes[0], r.Groups["g2"].Nodes[0], strings.Repeat("x", 1<<20)
	router.MustDo("RAFT.NODE", "CONFIG", "SET", "client-output-buffer-limit", "pubsub 1gb 0 0") // the source keeps the default
	quiet, busy := dialPlain(t, router), dialPlain(t, router)
	quiet.do("SSUBSCRIBE {g2}quiet", "[ssubscribe {g2}quiet 1]")
	busy.do("SSUBSCRIBE {g2}busy", "[ssubscribe {g2}busy 1]")
	router.Signal(syscall.SIGSTOP)
	resume := time.AfterFunc(2*time.Second, func() { router.Signal(syscall.SIGCONT) }) // a pause of 3 s would end the tunnel
	for i := range messages {
		source.MustDo("SPUBLISH", "{g2}busy", payload)
		source.MustDo("SPUBLISH", "{g2}quiet", i)
	}
	resume.Reset(0)
	for i := range messages {
		quiet.expect(fmt.Sprintf("[smessage {g2}quiet %d]", i))
	}
	for i := range messages { // a slow machine may have resumed the router in time
		if _, err := busy.Receive(); os.IsTimeout(err) {
			t.Fatalf("the subscriber got %d of %d messages, and is still connected", i, messages)
		} else if err != nil {
			return
		}
	}
}

// A failover in another group disconnects nobody. The loss of the node that relays its events disconnects the subscribers
// of those events, and no others.
func TestRoutedSubscriberWhenNodesFail(t *testing.T) {
	t.Parallel()
	r := &routed{Sharded: proc.ShardedOf(t, proc.StartCluster(t, 1, "--follower-mode", "forward"), "--follower-mode", "forward")}
	g2, router := r.Add("g2", 3), r.Home.Nodes[0]
	r.WaitBalanced()
	r.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	events, news := dialPlain(t, router), dialPlain(t, router)
	events.do("SUBSCRIBE __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	news.do("PSUBSCRIBE news*", "[psubscribe news* 1]")
	g2.Leader().Kill()
	proc.Eventually(t, proc.Timeout, "a write", func() error { return router.Client().Set(t.Context(), "foo", "v", 0).Err() })
	events.expect("[message __keyevent@0__:set foo]")
	for _, n := range g2.Nodes {
		if n.Running() {
			n.Kill()
		}
	}
	events.wantDisconnect()
	router.MustDo("PUBLISH", "news", "m")
	news.expect("[pmessage news* news m]")
}
